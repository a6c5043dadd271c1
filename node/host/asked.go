package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/node/host/judge"
	"quorate/node/host/netns"
	"quorate/node/host/supervisor"
)

const (
	maxErrands = 32 << 20 // bytes of a question: ten thousand checks that are programs have three million
	maxWaiting = 8        // questions
	maxPings   = 64       // at a time
	pingLimit  = 5 * time.Second
)

// gathering joins the parts of a question. One that comes in the middle of another ends that.
type gathering struct{ supervisor.Question }

func (g *gathering) add(q supervisor.Question) (whole bool, err error) {
	switch {
	case q.Part <= 1:
		g.Question = q
	case q.ID != g.ID || q.Part != g.Part+1:
		return false, errors.New("the query is incomplete")
	case len(g.Errands)+len(q.Errands) > maxErrands:
		return false, fmt.Errorf("the query has more than %d bytes", maxErrands)
	default:
		g.Part, g.Errands = q.Part, append(g.Errands, q.Errands...)
	}
	return !q.More, nil
}

// asked takes a question about this host, or a part of one. It does not wait for the answer, which
// may depend on a disk.
func (w *worker) asked(q supervisor.Question) {
	if q.Ping != nil { // which takes its time, and nothing else
		if w.pings.Add(1) > maxPings {
			w.pings.Add(-1)
			w.deny(q.ID, errors.New("too many pings at once"))
			return
		}
		go func() {
			defer w.pings.Add(-1)
			ctx, cancel := context.WithTimeout(w.bg, min(q.Ping.Within, pingLimit))
			defer cancel()
			w.reply(q.ID, func() (any, error) { return probe.Echo(ctx, q.Ping.Addr) })
		}()
		return
	}
	whole, err := w.question.add(q)
	if err == nil && whole {
		select {
		case w.questions <- w.question.Question:
		default:
			err = errors.New("too many concurrent queries")
		}
	}
	if whole || err != nil {
		w.question = gathering{}
	}
	if err != nil {
		w.deny(q.ID, err)
	}
}

// answerQuestions does so until ctx ends, one after the other.
func (w *worker) answerQuestions(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case q := <-w.questions:
			w.reply(q.ID, func() (any, error) { return w.aboutHost(q) })
		}
	}
}

// reply answers a question with what f returns.
func (w *worker) reply(id uint64, f func() (any, error)) {
	answer, err := guarded(w.log, f)
	w.say(id, answer, err)
}

// guarded finds an answer. A question that nobody has reckoned with must not end the worker.
func guarded[T any](log *slog.Logger, f func() (T, error)) (answer T, err error) {
	defer func() {
		if p := recover(); p != nil {
			log.Error("cannot answer a query; please report this bug", "panic", p, "stack",
				string(debug.Stack()))
			err = fmt.Errorf("cannot answer the query: %v", p)
		}
	}()
	return f()
}

func (w *worker) aboutHost(q supervisor.Question) (any, error) {
	if q.Networks != nil {
		if name := *q.Networks; name != "" && !config.NamespaceName(name) {
			return nil, fmt.Errorf("%q is not a valid network namespace name", name)
		}
		return netns.Networks(*q.Networks)
	}
	var e judge.Errands
	if err := json.Unmarshal(q.Errands, &e); err != nil {
		return nil, err
	}
	if err := e.Check(); err != nil {
		return nil, err
	}
	return judge.Lacking(e, policyOf(w.gens), judge.AnyDirector), nil
}
