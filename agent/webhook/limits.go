package webhook

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"quorate/agent/alert"
)

// MaxRetryAfter caps the delay that a server can request, so that a wrong header cannot silence a
// receiver for long.
const MaxRetryAfter = 15 * time.Minute

// Limits describes how to queue and pace the messages for one kind of webhook.
type Limits struct {
	// Interval is the minimum time between requests. It stays below the service's rate limit.
	Interval time.Duration
	// PerAlert is set if each alert is a request of its own.
	PerAlert bool
	// Stateful is set if the service keeps an alert open until it is resolved. Its messages never
	// become too old to deliver.
	Stateful bool

	cooldown time.Duration // after a throttled request, if the response gives no delay
	maxBytes int           // of the text (slack, wecom) or of the JSON body (others)
}

// LimitsOf returns the limits for a kind of webhook. The comments give the documented values.
func LimitsOf(kind string) Limits {
	switch kind {
	case "dingtalk": // 20 a minute, then blocked for 10 minutes; 20,000 bytes
		return Limits{Interval: 3100 * time.Millisecond, cooldown: 10 * time.Minute, maxBytes: 20000}
	case "wecom": // 20 a minute; 4,096 bytes of markdown
		return Limits{Interval: 3100 * time.Millisecond, cooldown: time.Minute, maxBytes: 4096}
	case "feishu": // 100 a minute and 5 a second; 20 KB
		return Limits{Interval: 650 * time.Millisecond, maxBytes: 20000}
	case "slack": // 1 a second; 4,000 characters recommended, truncated at 40,000
		return Limits{Interval: time.Second, maxBytes: 4000}
	case "teams": // 4 a second; 28 KB, including what Teams adds to the card
		return Limits{Interval: time.Second, maxBytes: 20000}
	case "pagerduty": // about 120 a minute for each integration key; retry after 30 s
		return Limits{Interval: 550 * time.Millisecond, PerAlert: true, Stateful: true, cooldown: 30 * time.Second}
	case "alertmanager":
		return Limits{Stateful: true}
	}
	return Limits{}
}

// Accepts reports whether a kind of webhook has a use for an alert. A VIP move never ends, so it
// would leave a PagerDuty incident open.
func Accepts(kind string, a alert.Alert) bool { return kind != "pagerduty" || a.Kind != alert.Moved }

// Throttled is a response that asks the sender to try again later.
type Throttled struct {
	Response string
	Wait     time.Duration // at most MaxRetryAfter; 0 if unknown
}

func (t Throttled) Error() string { return "the server responded with " + t.Response }

// retryAfter returns the delay that a response asks for, in seconds or as a date (RFC 9110 10.2.3).
// A date is compared with the server's clock if the response has a Date header.
func retryAfter(h http.Header, now time.Time) time.Duration {
	text := h.Get("Retry-After")
	if text == "" {
		text = h.Get("X-Ogw-Ratelimit-Reset") // Feishu
	}
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, MaxRetryAfter)
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date
	}
	return min(max(at.Sub(now), 0), MaxRetryAfter)
}

// fit returns the paragraphs of a message, reduced until size accepts them for the kind of webhook.
// Alerts that do not fit are counted in the last paragraph. The footer is always kept.
func fit(kind string, m alert.Message, mark string, size func(paragraphs []string) int) (paragraphs []string) {
	bold := func(s string) string { return mark + s + mark }
	items, itemBytes := alert.MaxItems, 2048
	for {
		paragraphs = append(m.ItemsUpTo(items, bold), m.Foot())
		for k, p := range paragraphs {
			paragraphs[k] = cut(p, itemBytes)
		}
		switch {
		case size(paragraphs) <= LimitsOf(kind).maxBytes || itemBytes <= 64:
			return paragraphs
		case items > 1:
			items--
		default:
			itemBytes /= 2
		}
	}
}

// fitText renders a message as a text within the limit for the kind of webhook.
func fitText(kind string, m alert.Message, mark string, escape func(string) string) string {
	render := func(paragraphs []string) string { return escape(strings.Join(paragraphs, "\n\n")) }
	return render(fit(kind, m, mark, func(p []string) int { return len(render(p)) }))
}

// fitBody renders a message as a JSON body within the limit for the kind of webhook.
func fitBody(kind string, m alert.Message, mark string, render func(paragraphs []string) object) object {
	return render(fit(kind, m, mark, func(p []string) int {
		b, _ := json.Marshal(render(p)) // strings and maps cannot fail
		return len(b)
	}))
}
