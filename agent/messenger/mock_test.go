package messenger

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// response is an HTTP response of a mock service.
type response struct {
	status int
	body   string
	header []string // name, value
}

// rate allows n requests in any window of the given length.
type rate struct {
	n      int
	window time.Duration
}

// serviceSpec is the documented behaviour of a webhook service. It is written independently of
// webhook.LimitsOf, which it tests.
type serviceSpec struct {
	rates                   []rate
	penalty                 time.Duration // all requests are refused for this long after a rate is exceeded
	maxBody, maxText        int           // bytes; 0: no limit
	ok, throttled, tooLarge response
}

var serviceSpecs = map[string]serviceSpec{
	"dingtalk": {rates: []rate{{20, time.Minute}}, penalty: 10 * time.Minute, maxBody: 20000,
		ok: response{status: 200, body: `{"errcode":0,"errmsg":"ok"}`},
		throttled: response{status: 200,
			body: `{"status":1111,"wait":5,"punish":"deny","errcode":130101,"errmsg":"send too fast"}`},
		tooLarge: response{status: 200, body: `{"errcode":460101,"errmsg":"message too long"}`}},
	"wecom": {rates: []rate{{20, time.Minute}}, maxText: 4096,
		ok:        response{status: 200, body: `{"errcode":0,"errmsg":"ok"}`},
		throttled: response{status: 200, body: `{"errcode":45009,"errmsg":"api freq out of limit"}`},
		tooLarge:  response{status: 200, body: `{"errcode":45002,"errmsg":"content too long"}`}},
	"feishu": {rates: []rate{{100, time.Minute}, {5, time.Second}}, maxBody: 20 << 10,
		ok:        response{status: 200, body: `{"code":0,"msg":"success"}`},
		throttled: response{status: 200, body: `{"code":11232,"msg":"frequency limited"}`},
		tooLarge:  response{status: 400, body: `{"code":9499,"msg":"Bad Request"}`}},
	"slack": {rates: []rate{{1, time.Second}}, maxText: 40000,
		ok:        response{status: 200, body: "ok"},
		throttled: response{status: 429, body: "rate_limited", header: []string{"Retry-After", "30"}},
		tooLarge:  response{status: 400, body: "msg_too_long"}}, // Slack truncates, which loses text as well
	"teams": {rates: []rate{{4, time.Second}}, maxBody: 28 << 10,
		ok:        response{status: 202},
		throttled: response{status: 200, body: "Microsoft Teams endpoint returned HTTP error 429"},
		tooLarge:  response{status: 413}},
	"pagerduty": {rates: []rate{{120, time.Minute}}, maxBody: 512 << 10,
		ok:        response{status: 202, body: `{"status":"success","message":"Event processed"}`},
		throttled: response{status: 429},
		tooLarge:  response{status: 400}},
	// These two have no limits of their own, but may be behind a proxy that has.
	"alertmanager": {ok: response{status: 200}, throttled: response{status: 429}},
	"json":         {ok: response{status: 204}, throttled: response{status: 429}},
}

// mockService is an HTTP server on loopback that enforces a serviceSpec. It runs outside the synctest
// bubble, so the test tells it the simulated time before each request.
type mockService struct {
	serviceSpec
	url string

	mu           sync.Mutex
	now          time.Time
	blockedUntil time.Time
	counted      []time.Time
	inject       func(request int) *response // overrides the response; requests count from 1
	requests     []time.Time
	accepted     []string // bodies
	refused      int      // by a rate or size limit
}

func newMockService(t *testing.T, kind string) *mockService {
	s := &mockService{serviceSpec: serviceSpecs[kind]}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		res := s.respond(body)
		w.Header().Set("Date", s.now.UTC().Format(http.TimeFormat))
		if res.header != nil {
			w.Header().Set(res.header[0], res.header[1])
		}
		w.WriteHeader(res.status)
		_, _ = io.WriteString(w, res.body)
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *mockService) setTime(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now = now
}

func (s *mockService) respond(body []byte) response {
	s.requests = append(s.requests, s.now)
	if s.inject != nil {
		if res := s.inject(len(s.requests)); res != nil {
			return *res
		}
	}
	if s.now.Before(s.blockedUntil) {
		s.refused++
		return s.throttled
	}
	for _, r := range s.rates {
		if n := len(s.counted); n >= r.n && s.now.Sub(s.counted[n-r.n]) < r.window {
			s.blockedUntil = s.now.Add(s.penalty)
			s.refused++
			return s.throttled
		}
	}
	s.counted = append(s.counted, s.now)
	var text struct {
		Text     string
		Markdown struct{ Content string }
	}
	_ = json.Unmarshal(body, &text) // Alertmanager's body is a list
	if s.maxBody > 0 && len(body) > s.maxBody || s.maxText > 0 && len(text.Text+text.Markdown.Content) > s.maxText {
		s.refused++
		return s.tooLarge
	}
	s.accepted = append(s.accepted, string(body))
	return s.ok
}

// events returns the accepted PagerDuty events as "trigger KEY" or "resolve KEY".
func (s *mockService) events(t *testing.T) (list []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, body := range slices.Clone(s.accepted) {
		var e struct {
			Action string `json:"event_action"`
			Key    string `json:"dedup_key"`
		}
		if err := json.Unmarshal([]byte(body), &e); err != nil || len(e.Key) > 255 {
			t.Errorf("invalid event %s: %v", body, err)
		}
		list = append(list, fmt.Sprint(e.Action, " ", strings.TrimSpace(strings.TrimPrefix(e.Key, "fra"))))
	}
	return list
}
