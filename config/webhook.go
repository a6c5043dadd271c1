package config

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"quorate/internal/textfile"
)

// Webhook is a line webhook of the block cluster: somebody who is told by HTTP of what is wrong.
type Webhook struct {
	Kind string // one of WebhookKinds
	// URL often has a password in it, and Secret is one: to sign with, or the routing key of
	// PagerDuty.
	URL, Secret string
	// File has both, a line each, on every director.
	File     string
	Severity string // the least that is told: info, warning or critical
	Pos      Pos
}

// webhookKinds are the forms of a message that are known.
var webhookKinds = []string{"alertmanager", "dingtalk", "feishu", "json", "pagerduty", "slack", "teams",
	"wecom"}

// Severities, from the least.
const (
	SeverityInfo     = "info"
	SeverityWarning  = "warning"
	SeverityCritical = "critical"
)

// MailEach of the keyword mail: each director writes by itself, as keepalived does.
const MailEach = "each"

func webhookRule(block string) rule {
	return rule{block: block, keyword: "webhook", args: anyWords, set: setWebhook}
}

// setWebhook reads KIND URL [secret SECRET] [severity LEAST].
func setWebhook(c *ctx, s *stmt) {
	c.secret(s)
	kind, ok := c.arg(s, 1, "receiver type")
	if !ok || !c.oneOf(kind, s.keyword(), webhookKinds...) {
		return
	}
	to, ok := c.arg(s, 2, "URL, or file:/PATH")
	if !ok {
		return
	}
	h := Webhook{Kind: kind.text, Severity: SeverityWarning, Pos: s.pos}
	if strings.Trim(to.text, "*") == "" {
		c.masked(to.pos, s.keyword())
		return
	}
	if path, is := strings.CutPrefix(to.text, keyFile); is {
		if h.File = path; !strings.HasPrefix(path, "/") {
			c.errorf(to.pos, "bad-value", s.keyword(), "use an absolute path",
				"the path of the URL file is not absolute")
			return
		}
	} else if err := CheckWebhookURL(to.text); err != nil {
		c.errorf(to.pos, "bad-value", s.keyword(), "write a URL that begins with https://, or file:/PATH",
			"this URL cannot be used: %v", err)
		return
	} else {
		h.URL = to.text
	}
	for k := 3; k < len(s.words); k += 2 {
		if !c.oneOf(s.words[k], s.keyword(), "secret", "severity") {
			return
		}
		v, ok := c.arg(s, k+1, s.words[k].text)
		switch {
		case !ok:
			return
		case s.words[k].text == "secret":
			if h.Secret = v.text; strings.Trim(v.text, "*") == "" {
				c.masked(v.pos, s.keyword())
				return
			}
		case !c.oneOf(v, s.keyword(), SeverityInfo, SeverityWarning, SeverityCritical):
			return
		default:
			h.Severity = v.text
		}
	}
	if h.Kind == "pagerduty" && h.Secret == "" && h.File == "" {
		c.errorf(s.pos, "missing-value", s.keyword(),
			"add: secret KEY, with the integration key of the PagerDuty service",
			"PagerDuty requires a routing key")
		return
	}
	c.cfg.Cluster.Webhooks = append(c.cfg.Cluster.Webhooks, h)
}

// CheckWebhookURL says why nothing could be sent to a URL. The error does not tell it.
func CheckWebhookURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return errors.New("it is not a URL")
	case u.Scheme != "https" && u.Scheme != "http":
		return errors.New("it does not begin with https://")
	case u.Hostname() == "":
		return errors.New("it has no host name")
	}
	return nil
}

// WithFile is the webhook with what its file has: the URL in the first line, and a secret in the
// second if one is needed.
func (h Webhook) WithFile(text string) (Webhook, error) {
	text, _ = textfile.Decode(text)
	lines := strings.Fields(text)
	if len(lines) == 0 || len(lines) > 2 {
		return h, fmt.Errorf("%s must have a URL on its first line, and at most a secret on the second", h.File)
	}
	if err := CheckWebhookURL(lines[0]); err != nil {
		return h, fmt.Errorf("%s: the URL in this file cannot be used: %w", h.File, err)
	}
	if h.URL = lines[0]; len(lines) > 1 {
		h.Secret = lines[1]
	}
	if h.Kind == "pagerduty" && h.Secret == "" {
		return h, fmt.Errorf("%s has no routing key on its second line", h.File)
	}
	return h, nil
}

// Host is whom the webhook asks, which may be shown.
func (h Webhook) Host() string {
	u, err := url.Parse(h.URL)
	if err != nil || h.URL == "" {
		return h.File
	}
	return u.Host
}

// Wants says whether a severity is to be told.
func (h Webhook) Wants(severity string) bool {
	all := []string{SeverityInfo, SeverityWarning, SeverityCritical}
	return slices.Index(all, severity) >= slices.Index(all, h.Severity)
}
