package agent

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/api"
	"quorate/node"
)

// isChange says whether a request is one that has to be noted, even if it is not refused: it
// changes something, or takes everything away. What directors ask each other on behalf of somebody
// is noted where that one asked.
func isChange(r *http.Request) bool {
	return r.URL.Path == "/api/v1/snapshot" || r.Method != http.MethodGet && r.URL.Path != "/api/v1/check" &&
		r.URL.Path != "/api/v1/withdraw" && r.URL.Path != "/api/v1/deliver"
}

// audited serves a request for a change, and notes who wanted what, from where, and what came of
// it.
func (s *Server) audited(w http.ResponseWriter, r *http.Request,
	serve func(http.ResponseWriter, *http.Request)) {
	action := api.OneLine(strings.TrimPrefix(r.URL.Path, "/api/v1/"), 200)
	if r.Method != http.MethodPost {
		action = strings.ToLower(r.Method) + " " + action
	}
	// before: the key that says who it is may be replaced by this
	e := node.Entry{Node: s.self.Name(), Event: node.EventAuditChange, Instance: s.auth.Author(r, ""),
		Trigger: auth.Origin(r)}
	out := &lastAnswer{ResponseWriter: w, status: http.StatusOK}
	serve(out, httpreq.WithAction(r, &action))
	e.Time, e.To = s.self.Now().UTC(), action
	e.Detail, e.Warn = out.outcome()
	s.self.Audit(e)
}

// lastAnswer keeps the last line of an answer: that of a push says how it ended.
type lastAnswer struct {
	http.ResponseWriter
	status int
	last   []byte
}

func (a *lastAnswer) WriteHeader(status int) {
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

func (a *lastAnswer) Write(b []byte) (int, error) {
	if a.last = a.last[:0]; len(b) < 1<<20 {
		a.last = append(a.last, b...)
	}
	return a.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (a *lastAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// outcome is what came of the request, and whether it was refused or failed.
func (a *lastAnswer) outcome() (string, bool) {
	if a.status != http.StatusOK {
		e := api.Error{}
		_ = json.Unmarshal(a.last, &e)
		word := "failed"
		if e.Code == api.CodeDenied {
			word = "denied"
		}
		return word + ": " + api.OneLine(e.Message, 300), true
	}
	p := api.PushEvent{}
	switch _ = json.Unmarshal(a.last, &p); {
	case p.Step == "done" && p.Generation > 0:
		return fmt.Sprintf("done: generation %d %s", p.Generation, p.Result), false
	case p.Step == "done":
		return "done: " + p.Result, false
	case p.Step == "failed" && p.Error != nil:
		return "failed: " + api.OneLine(p.Error.Message, 300), true
	case p.Step != "":
		return "the client disconnected", true
	}
	return "done", false
}
