package webhook

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/agent/alert"
	"quorate/config"
)

// request is a POST with JSON.
type request struct {
	url  string
	body any
}

type object = map[string]any

// requests are what a receiver wants for a message.
func requests(h config.Webhook, m alert.Message) []request {
	one := func(body any) []request { return []request{{h.URL, body}} }
	switch h.Kind {
	case "slack":
		return one(object{"text": fitText(h.Kind, m, "*", defuseSlack)})
	case "teams":
		return one(fitBody(h.Kind, m, "", teams))
	case "pagerduty":
		return pagerDuty(h, m)
	case "alertmanager":
		return []request{{alertmanagerURL(h.URL), alertmanager(m)}}
	case "dingtalk":
		return []request{{dingTalkURL(h, m.Time), fitBody(h.Kind, m, "**", func(paragraphs []string) object {
			text := strings.ReplaceAll(strings.Join(paragraphs, "\n\n"), "\n", "  \n")
			return object{"msgtype": "markdown",
				"markdown": object{"title": cut(defuse(m.Title()), 512), "text": defuse(text)}}
		})}}
	case "wecom":
		return one(object{"msgtype": "markdown", "markdown": object{"content": fitText(h.Kind, m, "**", defuse)}})
	case "feishu":
		return one(fitBody(h.Kind, m, "", func(paragraphs []string) object {
			body := object{"msg_type": "text",
				"content": object{"text": defuse(strings.Join(paragraphs, "\n\n"))}}
			if h.Secret != "" {
				at := strconv.FormatInt(m.Time.Unix(), 10)
				body["timestamp"], body["sign"] = at, sign(at+"\n"+h.Secret, "")
			}
			return body
		}))
	}
	return one(plain(m))
}

// cut shortens a text to so many bytes.
func cut(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most-len("…")], "") + "…"
}

// sign is a signature as DingTalk and Feishu want it.
func sign(key, text string) string {
	h := hmac.New(sha256.New, []byte(key))
	h.Write([]byte(text))
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func dingTalkURL(h config.Webhook, now time.Time) string {
	if h.Secret == "" {
		return h.URL
	}
	at := strconv.FormatInt(now.UnixMilli(), 10)
	by := "?"
	if strings.Contains(h.URL, "?") {
		by = "&"
	}
	return h.URL + by + "timestamp=" + at + "&sign=" + url.QueryEscape(sign(h.Secret, at+"\n"+h.Secret))
}

// teams is an adaptive card, as the Workflows of Microsoft Teams take it. The last paragraph is
// the footer.
func teams(paragraphs []string) object {
	var blocks []object
	add := func(text string, more object) {
		block := object{"type": "TextBlock", "wrap": true, "text": defuse(text)}
		for k, v := range more {
			block[k] = v
		}
		blocks = append(blocks, block)
	}
	for _, item := range paragraphs[:len(paragraphs)-1] {
		for k, line := range strings.Split(item, "\n") {
			if k == 0 {
				add(line, object{"weight": "Bolder", "separator": len(blocks) > 0})
			} else {
				add(line, object{"spacing": "None"})
			}
		}
	}
	add(paragraphs[len(paragraphs)-1], object{"isSubtle": true, "separator": true})
	return object{"type": "message", "attachments": []object{{
		"contentType": "application/vnd.microsoft.card.adaptive",
		"content": object{"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
			"type":    "AdaptiveCard",
			"version": "1.4", "msteams": object{"width": "Full"}, "body": blocks},
	}}}
}

// pagerDuty has an event for each thing that lasts (Events API v2): its end closes the incident. A
// move of an address has no end, and would stay open.
func pagerDuty(h config.Webhook, m alert.Message) (list []request) {
	alerts := slices.Clone(m.Alerts)
	for _, a := range m.Alerts {
		if a.Kind == alert.Test { // which is to keep nobody awake
			a.Over = true
			alerts = append(alerts, a)
		}
	}
	for _, a := range alerts {
		if !Accepts(h.Kind, a) {
			continue
		}
		event := object{"routing_key": h.Secret, "dedup_key": dedupKey(m.Cluster + " " + a.Key),
			"event_action": "resolve"}
		if !a.Over {
			event["event_action"] = "trigger"
			event["client"] = "quorate"
			custom := details(a)
			if a.Code != "" {
				custom["code"] = a.Code
			}
			event["payload"] = object{"summary": cut(a.Text(), 1024), "source": m.Cluster,
				"component": a.Subject,
				"severity":  a.Severity, "class": string(a.Kind), "timestamp": stamp(a.Since, m.Time),
				"custom_details": custom}
		}
		list = append(list, request{h.URL, event})
	}
	return list
}

// dedupKey shortens a key to PagerDuty's 255 characters. Keys that differ stay different.
func dedupKey(key string) string {
	const limit = 255
	if len(key) <= limit {
		return key
	}
	sum := fmt.Sprintf(" %x", sha256.Sum256([]byte(key)))
	return cut(key, limit-len(sum)) + sum
}

// details are what there is besides the text.
func details(a alert.Alert) object {
	out := object{}
	if a.Because != "" {
		out["because"] = a.Because
	}
	if a.Todo != "" {
		out["next"] = a.Todo
	}
	return out
}

func stamp(t, otherwise time.Time) string {
	if t.IsZero() {
		t = otherwise
	}
	return t.UTC().Format(time.RFC3339)
}

// How long Alertmanager keeps an alert that is not repeated.
const (
	lasting = 24 * time.Hour  // unless the message has a Lifetime
	passing = 5 * time.Minute // a move
)

func alertmanagerURL(text string) string {
	if u, err := url.Parse(text); err == nil && strings.Trim(u.Path, "/") == "" {
		return u.JoinPath("api/v2/alerts").String()
	}
	return text
}

// severities lists the severities under which a is sent. Alertmanager knows an alert by its labels, so a
// problem ends under each severity that it may have had before. A repeat omits those endings.
//
// Alertmanager may notify between two entries of a request, and an ending beside an open alert notifies
// again. So the endings come before an opening, and after a resolution.
func severities(a alert.Alert, repeat bool) []string {
	own := []string{a.Severity}
	if a.Kind != alert.Problem || repeat {
		return own
	}
	others := slices.DeleteFunc([]string{config.SeverityInfo, config.SeverityWarning, config.SeverityCritical},
		func(s string) bool { return s == a.Severity })
	if a.Over {
		return append(own, others...)
	}
	return append(others, own...)
}

// alertmanager is a list for its API v2.
func alertmanager(m alert.Message) (list []object) {
	for _, a := range m.Alerts {
		notes := object{"summary": a.Text()}
		for k, v := range details(a) {
			notes[k] = v
		}
		for _, severity := range severities(a, m.Repeat) {
			end, ends := m.Time.Add(cmp.Or(m.Lifetime, lasting)), a.Over || severity != a.Severity
			switch {
			case ends:
				end = m.Time
			case a.Kind == alert.Moved, a.Kind == alert.Test:
				end = m.Time.Add(passing)
			}
			labels := object{"alertname": "Quorate" +
				strings.ToUpper(string(a.Kind[:1])) + string(a.Kind[1:]),
				"cluster": m.Cluster, "subject": a.Subject, "severity": severity}
			if a.Server != "" {
				labels["server"] = a.Server
			}
			if a.Kind == alert.Problem { // a subject may have several
				labels["problem"] = strings.TrimPrefix(a.Key, "problem "+a.Subject+": ")
			}
			if a.Code != "" {
				labels["code"] = a.Code
			}
			// An ending with an early start would use up the group's first flush, and delay the opening.
			begin := a.Since
			if ends || begin.IsZero() || !begin.Before(end) {
				begin = m.Time.Add(-time.Second)
			}
			list = append(list, object{"labels": labels, "annotations": notes,
				"startsAt": stamp(begin, m.Time),
				"endsAt":   stamp(end, m.Time)})
		}
	}
	return list
}

// plain is for programs: the message, with its words.
func plain(m alert.Message) object {
	b, _ := json.Marshal(m) // plain fields: it always has one
	var out object
	_ = json.Unmarshal(b, &out)
	out["title"], out["text"], out["severity"] = m.Title(), m.Text(), m.Severity()
	return out
}
