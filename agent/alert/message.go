package alert

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/why"
	"quorate/config"
)

// Message is what people get, by mail or webhook.
type Message struct {
	Cluster string         `json:"cluster"`
	From    string         `json:"from"` // the director that sends it
	Time    time.Time      `json:"time"`
	Verdict health.Verdict `json:"verdict,omitempty"`
	// VerdictTime is when the cluster had that verdict. Time is later if the delivery was delayed.
	VerdictTime time.Time `json:"verdict_time,omitzero"`
	Alerts      []Alert   `json:"alerts"`
	// Lifetime is how long Alertmanager keeps an open alert that is not repeated. Zero means a day,
	// for a sender that may never repeat it.
	Lifetime time.Duration `json:"lifetime_ns,omitempty"`
	// Repeat is set if the receiver has had these alerts before.
	Repeat bool `json:"repeat,omitempty"`
}

// NewMessage puts alerts beside what else is known: the status of the cluster, and what all
// directors remember, by which the cause of a move is found. Both may be nil.
func NewMessage(alerts []Alert, st *health.Status, ev *api.Events) Message {
	m := Message{Alerts: slices.Clone(alerts)}
	if st != nil {
		m.Verdict, m.VerdictTime = st.Verdict, st.Time
	}
	for k := range m.Alerts {
		a := &m.Alerts[k]
		if a.Kind != Moved {
			continue
		}
		if st != nil {
			a.Name = named(a.Subject, st.VIPs)
		}
		if ev != nil && a.Because == "" {
			// Without a word of this move the last one before would be explained.
			if story, err := why.Explain(ev, a.Subject, 0); err == nil && story.Stayed == "" &&
				story.Transition.Time.Sub(a.Since).Abs() <= slack {
				a.Because = story.Because
			}
		}
	}
	return m
}

// named is an instance with its addresses: "VI_1 (10.0.0.100, 10.0.0.101)".
func named(instance string, vips []health.VIPLine) string {
	var list []string
	for _, v := range vips {
		if a, ok := health.VIPAddr(v.VIP); ok && v.Instance == instance {
			list = append(list, a.String())
		}
	}
	if len(list) == 0 {
		return instance
	}
	return fmt.Sprintf("%s (%s)", instance, some(list))
}

// TestMessage is what clusterctl notify test sends.
func TestMessage(by string) Message {
	return Message{Alerts: []Alert{{Key: "test", Kind: Test, Subject: "test",
		Severity: config.SeverityInfo, What: "test message from " + by + ": notifications from this " +
			"cluster are working"}}}
}

// Only has the alerts that somebody is to get.
func (m Message) Only(wanted func(Alert) bool) Message {
	m.Alerts = slices.DeleteFunc(slices.Clone(m.Alerts), func(a Alert) bool { return !wanted(a) })
	return m
}

// Severity is the worst of what is not over; empty: all is.
func (m Message) Severity() string {
	worst := Alert{Over: true}
	for _, a := range m.Alerts {
		if a.rank() > worst.rank() {
			worst = a
		}
	}
	return worst.Severity
}

// Title is the message in one line.
func (m Message) Title() string {
	list := merged(m.Alerts)
	if len(list) == 0 {
		return ""
	}
	text := list[0].title()
	if n := len(list) - 1; n > 0 {
		text += fmt.Sprintf(", and %d more", n)
	}
	if m.Severity() == config.SeverityCritical {
		text = "CRITICAL: " + text
	}
	return fmt.Sprintf("[%s] %s", m.Cluster, text)
}

func (a Alert) title() string {
	if a.Over {
		return "resolved: " + a.Text()
	}
	return a.Text()
}

// group is one alert that stands for count alerts with the same text.
type group struct {
	Alert
	count int
}

// merged has one alert for several of which the same is told.
func merged(alerts []Alert) (list []group) {
	names, subjects := map[string][]string{}, map[string]string{}
	same := func(a Alert) string {
		return strings.Join([]string{string(a.Kind), a.What, a.Because, fmt.Sprint(a.Over, a.Severity)}, "|")
	}
	for _, a := range alerts {
		key := same(a)
		name := a.Name
		if subjects[key] == a.Subject && a.On != "" { // "VI_1 on d1, d2"
			name = a.On
		}
		subjects[key] = a.Subject
		if names[key] = append(names[key], name); a.Name == "" || len(names[key]) == 1 {
			list = append(list, group{a, 1})
		}
	}
	for k, a := range list {
		if all := names[same(a.Alert)]; a.Name != "" && len(all) > 1 {
			list[k].Name, list[k].Times, list[k].count = some(all), 0, len(all)
		}
	}
	return list
}

// some names a few of many.
func some(names []string) string {
	const shown = 3
	if n := len(names); n > shown+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), n-shown)
	}
	return strings.Join(names, ", ")
}

// MaxItems is how many paragraphs a text has. Further alerts are only counted.
const MaxItems = 15

// Items are the alerts in words, a paragraph each. bold marks the first line.
func (m Message) Items(bold func(string) string) []string {
	if len(merged(m.Alerts)) == MaxItems+1 { // as short as a line that counts it
		return m.ItemsUpTo(MaxItems+1, bold)
	}
	return m.ItemsUpTo(MaxItems, bold)
}

// ItemsUpTo returns at most limit paragraphs, and one more that counts the remaining alerts.
func (m Message) ItemsUpTo(limit int, bold func(string) string) (list []string) {
	left := len(m.Alerts)
	for k, a := range merged(m.Alerts) {
		if k == limit {
			list = append(list, fmt.Sprintf("and %d more: clusterctl status", left))
			break
		}
		left -= a.count
		text := bold(a.title())
		if a.Times > 1 {
			text += fmt.Sprintf("\n%d changes, the last at %s", a.Times, clock(a.Since))
		} else if !a.Since.IsZero() {
			text += "\nat " + clock(a.Since)
		}
		if a.Because != "" {
			text += "\ncause: " + a.Because
		}
		if a.Todo != "" && !a.Over {
			text += "\nnext: " + a.Todo
		}
		list = append(list, text)
	}
	return list
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05 UTC") }

// verdictFresh is the age up to which a verdict counts as the present one.
const verdictFresh = 10 * time.Second

func (m Message) verdictIsStale() bool {
	return !m.VerdictTime.IsZero() && m.Time.Sub(m.VerdictTime) > verdictFresh
}

// Legacy returns the message with only the fields that every release accepts for relaying.
func (m Message) Legacy() Message {
	if m.verdictIsStale() {
		m.Verdict = ""
	}
	m.VerdictTime, m.Alerts = time.Time{}, slices.Clone(m.Alerts)
	m.Lifetime, m.Repeat = 0, false
	for k := range m.Alerts {
		m.Alerts[k].Code, m.Alerts[k].Problem, m.Alerts[k].Cause = "", "", ""
	}
	return m
}

// Foot gives the verdict of the cluster and names the sender.
func (m Message) Foot() string {
	text := fmt.Sprintf("Sent by %s for the cluster %s.", m.From, m.Cluster)
	switch {
	case m.verdictIsStale():
		text = fmt.Sprintf("This notification was delayed. The cluster was %s at %s; run clusterctl status "+
			"for its present state. ", m.Verdict, clock(m.VerdictTime)) + text
	case m.Verdict == health.Healthy:
		text = "The cluster is HEALTHY now. " + text
	case m.Verdict != "":
		text = fmt.Sprintf("The cluster is %s now; run clusterctl status for details. ", m.Verdict) + text
	}
	return text
}

// Text is the whole message, for mail.
func (m Message) Text() string {
	plain := func(s string) string { return s }
	return strings.Join(append(m.Items(plain), m.Foot()), "\n\n") + "\n"
}
