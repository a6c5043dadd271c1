package webhook

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Refused is a response that will be the same the next time.
type Refused string

func (r Refused) Error() string { return "the server responded with " + string(r) }

var (
	// word is what Slack answers: "ok", "invalid_payload". Other texts are not shown, because they may
	// come from an unrelated server.
	word = regexp.MustCompile(`^[a-z_]{1,40}$`)
	// teamsError is how a Teams connector reports a failure in a response with status 200.
	teamsError = regexp.MustCompile(`Microsoft Teams endpoint returned HTTP error (\d{3})`)
)

// busy is the errcode with which DingTalk and WeCom report a temporary internal failure.
const busy = -1

// throttleCodes are the codes in a response body that mean "too many requests".
var throttleCodes = map[string][]int{
	"dingtalk": {130101, 410100},
	"wecom":    {45009, 45033},
	"feishu":   {11232, 99991400},
}

// outcome interprets a response. Several services report errors with status 200. The error is Refused,
// Throttled, or any other error for a temporary failure.
func outcome(kind string, status int, header http.Header, text []byte) (string, error) {
	said := fmt.Sprintf("%d %s", status, http.StatusText(status))
	var body struct {
		Errcode, Code        int
		Errmsg, Msg, Message string
	}
	code := 0
	if word.Match(text) {
		said += ": " + string(text)
	} else if inner := teamsError.FindSubmatch(text); inner != nil && kind == "teams" {
		said += ": " + string(inner[0])
		status, _ = strconv.Atoi(string(inner[1])) // three digits
	} else if json.Unmarshal(text, &body) == nil {
		switch kind {
		case "dingtalk", "wecom":
			code = body.Errcode
			said += fmt.Sprintf(": errcode %d %.100q", code, body.Errmsg)
		case "feishu":
			code = body.Code
			said += fmt.Sprintf(": code %d %.100q", code, body.Msg)
		case "pagerduty":
			said += fmt.Sprintf(": %.100q", body.Message)
		}
	}
	temporary := status >= 500 || status == http.StatusRequestTimeout || code == busy ||
		// Only 400 is a verdict on the event. A 403 or 404 from a proxy must not cost a resolve.
		kind == "pagerduty" && status != http.StatusBadRequest
	switch wait := retryAfter(header, time.Now()); {
	case status/100 == 2 && code == 0:
		return said, nil
	case status == http.StatusTooManyRequests, slices.Contains(throttleCodes[kind], code), temporary && wait > 0:
		return "", Throttled{Response: said, Wait: cmp.Or(wait, LimitsOf(kind).cooldown)}
	case temporary:
		return "", errors.New("the server responded with " + said)
	}
	return "", Refused(said)
}
