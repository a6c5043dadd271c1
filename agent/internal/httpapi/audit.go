package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"quorate/agent/internal/auth"
	"quorate/agent/internal/httpreq"
	"quorate/api"
	"quorate/node"
)

// isChange reports whether a request is audited even if it is allowed: it changes something, or
// exports everything. Requests that directors send each other on a caller's behalf are audited
// where the caller made them.
func isChange(r *http.Request) bool {
	return r.URL.Path == "/api/v1/snapshot" || r.Method != http.MethodGet && r.URL.Path != "/api/v1/check" &&
		r.URL.Path != "/api/v1/withdraw" && r.URL.Path != "/api/v1/deliver"
}

// audited serves a request and records the caller, origin, action and outcome. The entry is in the
// journal before the client can see the outcome.
func (s *Server) audited(w http.ResponseWriter, r *http.Request,
	serve func(http.ResponseWriter, *http.Request)) {
	action := api.OneLine(strings.TrimPrefix(r.URL.Path, "/api/v1/"), 200)
	if r.Method != http.MethodPost {
		action = strings.ToLower(r.Method) + " " + action
	}
	// Name the caller first, because the request may replace the caller's key.
	e := node.Entry{Node: s.Self.Name(), Event: node.EventAuditChange, Instance: s.Auth.Author(r, ""),
		Trigger: auth.Origin(r)}
	out := &auditWriter{ResponseWriter: w, status: http.StatusOK}
	serve(out, httpreq.WithAction(r, &action))
	e.Time, e.To = s.Self.Now().UTC(), action
	e.Detail, e.Warn = out.outcome()
	s.Self.Audit(e)
	_ = out.release() // fails only if the client has disconnected
}

// auditWriter keeps the status and the last write of a response, which has the outcome. It holds
// that write back until the next write or flush.
type auditWriter struct {
	http.ResponseWriter
	status int
	last   []byte
	held   bool // last has not been passed on yet
}

func (a *auditWriter) WriteHeader(status int) {
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

func (a *auditWriter) Write(b []byte) (int, error) {
	err := a.release()
	a.last, a.held = append(a.last[:0], b...), true // even after an error: the outcome is still audited
	return len(b), err
}

func (a *auditWriter) release() error {
	if !a.held {
		return nil
	}
	a.held = false
	_, err := a.ResponseWriter.Write(a.last)
	return err
}

// FlushError is for http.ResponseController.
func (a *auditWriter) FlushError() error {
	return errors.Join(a.release(), http.NewResponseController(a.ResponseWriter).Flush())
}

// outcome describes the result of the request, and reports whether it was denied or failed.
func (a *auditWriter) outcome() (string, bool) {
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
