package web

import (
	"context"
	"crypto/rand"
	"fmt"
	"html/template"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/live"
	"quorate/config"
	"quorate/internal/base/textdiff"
)

// generation shows what a generation has changed.
func (s *Server) generation(w http.ResponseWriter, r *http.Request, who Visitor) {
	ctx, cancel := context.WithTimeout(r.Context(), askLimit)
	defer cancel()
	n, _ := strconv.ParseInt(r.FormValue("n"), 10, 64)
	x := struct {
		api.GenerationInfo
		Against int64
		Lines   []diffLine
		May     bool
		Error   *api.Error
	}{May: who.Role.May(api.Operator)}
	list, err := who.Client.Generations(ctx)
	at := slices.IndexFunc(list, func(g api.GenerationInfo) bool { return g.Number == n })
	if err == nil && at < 0 {
		err = api.Errorf(api.CodeNotFound, "generation %d no longer exists", n)
	}
	if err == nil {
		x.GenerationInfo = list[at]
		var was, is api.Generation
		if is, err = who.Client.Generation(ctx, n); err == nil && at+1 < len(list) {
			x.Against = list[at+1].Number
			was, err = who.Client.Generation(ctx, x.Against)
		}
		if err == nil {
			x.Lines = diff(was, is)
		}
	}
	x.Error = api.AsError(err)
	panel(w, r, "generation", x)
}

// diffLine is one of a unified diff.
type diffLine struct{ Kind, Text string }

// maxDiff is how many lines of a difference a page shows.
const maxDiff = 2000

// diff compares all files of two generations, without their passwords.
func diff(was, is api.Generation) (out []diffLine) {
	old, now := config.MaskSecrets(was.Files), config.MaskSecrets(is.Files)
	names := maps.Clone(map[string]string(old))
	if names == nil {
		names = map[string]string{}
	}
	maps.Copy(names, now)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		for line := range strings.Lines(textdiff.Unified(name, name, old[name], now[name])) {
			if len(out) == maxDiff {
				return append(out, diffLine{"hunk", "… more: clusterctl diff --gen"})
			}
			kind := map[byte]string{'+': "add", '-': "del", '@': "hunk"}[line[0]]
			if strings.HasPrefix(line, "+++") || strings.HasPrefix(line, "---") {
				kind = "hunk"
			}
			out = append(out, diffLine{kind, strings.TrimSuffix(line, "\n")})
		}
	}
	return out
}

func (s *Server) pushForm(w http.ResponseWriter, r *http.Request, _ Visitor) {
	panel(w, r, "push", nil)
}

// push sends each step as it comes. Includes cannot be read from here: what has them is pushed with
// clusterctl.
func (s *Server) push(w http.ResponseWriter, r *http.Request, who Visitor) {
	most := int64(maxForm) // of who may not push: the API tells him, and notes it
	if who.Role.May(api.Operator) {
		most = api.MaxBody
		s.pushes <- struct{}{}
		defer func() { <-s.pushes }()
	}
	r.Body = http.MaxBytesReader(w, r.Body, most)
	text := strings.ReplaceAll(r.PostFormValue("text"), "\r\n", "\n")
	req := api.PushRequest{ID: rand.Text(), Main: "keepalived.conf",
		Files:   map[string]string{"keepalived.conf": text},
		Message: strings.TrimSpace(r.PostFormValue("message")), DryRun: r.PostFormValue("check") != ""}
	if m, err := strconv.Atoi(r.PostFormValue("confirm")); err == nil && m > 0 && m <= 60 {
		req.Confirm = time.Duration(m) * time.Minute
	}
	to := http.NewResponseController(w)
	_ = to.SetReadDeadline(time.Time{})
	_ = to.SetWriteDeadline(time.Now().Add(live.Limit + askLimit))
	streams := r.Header.Get("HX-Request") != ""
	if streams {
		w.Header().Set("Content-Type", "text/event-stream")
	}
	var all strings.Builder // a template escapes nothing of it
	say := func(class, text string) {
		line := fmt.Sprintf("<li class=%q>%s</li>", class, template.HTMLEscapeString(text))
		if all.WriteString(line); streams {
			send(w, line)
			_ = to.Flush()
		}
	}
	findings := func(class string, ds config.Diagnostics) {
		var text strings.Builder
		if _ = ds.Format(&text, config.Files(req.Files)); len(ds) > 0 { // a builder takes all
			say(class+" mono", text.String())
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), live.Limit)
	defer cancel()
	last, err := who.Client.Push(ctx, req, func(e api.PushEvent) {
		say(map[bool]string{true: "ok", false: "bad"}[e.OK], live.Step(e))
		findings("warn", e.Diagnostics)
	})
	if err != nil {
		e := api.AsError(err)
		findings("bad", e.Diagnostics)
		say("bad end", e.Message)
		if e.Hint != "" {
			say("dim", e.Hint)
		}
	} else {
		say("ok end", live.Step(last))
	}
	s.feed.Ask()
	if !streams {
		draw(w, "alone", template.HTML("<ul>"+all.String()+"</ul>"))
	}
}
