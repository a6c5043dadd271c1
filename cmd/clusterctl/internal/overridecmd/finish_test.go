package overridecmd

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/finishing"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/directors"
)

// phase changes the line of d1, which is a backup with a running checker worker and no report.
type phase func(n *health.NodeLine, began time.Time)

func reports(d stranded.Drain) phase {
	return func(n *health.NodeLine, began time.Time) {
		d.Instance, d.Until = "WEB", began.Add(d.UntilAt)
		n.Drains = []stranded.Drain{d}
	}
}

func finishes(count int) phase {
	return reports(stranded.Drain{Phase: stranded.Finishing, Connections: count, UntilAt: 300 * time.Second})
}

func ended(cause stranded.Cause, count int) phase {
	return reports(stranded.Drain{Phase: stranded.Idle,
		Last: &stranded.Outcome{Cause: cause, Node: "d2", Connections: count}})
}

func statusIn(p phase, began time.Time) *health.Status {
	d1 := health.NodeLine{Name: "d1", Instances: []node.InstanceStatus{{Name: "WEB", State: "BACKUP"}},
		Workers: []api.WorkerStatus{{Worker: "checker", PID: 7, Alive: true, Applied: 1, Reported: 1}}}
	d1.Drained = &node.VIPOrder{Node: "d1"}
	p(&d1, began)
	d2 := health.NodeLine{Name: "d2", Drains: []stranded.Drain{{Instance: "WEB", Phase: stranded.Idle}}}
	return &health.Status{Time: time.Now(), Nodes: []health.NodeLine{d1, d2}}
}

// script has the phases by the second in which they begin. With a nil phase, the request fails.
type script map[int]phase

func (s script) from(began time.Time) func(context.Context) (*health.Status, error) {
	return func(context.Context) (*health.Status, error) {
		at := int(time.Since(began) / time.Second)
		for _, is := s[at]; !is; _, is = s[at] {
			at--
		}
		if s[at] == nil {
			return nil, io.ErrUnexpectedEOF
		}
		return statusIn(s[at], began), nil
	}
}

var (
	owns       = reports(stranded.Drain{Phase: stranded.Owning, Connections: 37})
	done       = ended(stranded.Finished, 0)
	omits      = func(*health.NodeLine, time.Time) {}
	restarting = func(n *health.NodeLine, _ time.Time) { n.Workers[0].Applied = 0 }
	away       = func(n *health.NodeLine, _ time.Time) { *n = health.NodeLine{Name: "d1", State: "unreachable"} }
	moveOfWeb  = []directors.Move{{Instance: "WEB", From: "d1", To: "d2"}}
)

func TestDrainWaitsForConnections(t *testing.T) {
	const none = "d1 has no connection to WEB left"
	returned := func(n *health.NodeLine, began time.Time) {
		owns(n, began)
		n.Instances[0].State = "MASTER"
	}
	undrained := func(n *health.NodeLine, began time.Time) {
		finishes(5)(n, began)
		n.Drained = nil
	}
	for name, c := range map[string]struct {
		before  phase
		moves   []directors.Move
		script  script
		seconds int
		want    string
	}{
		"all end": {owns, moveOfWeb, script{0: owns, 1: finishes(37), 200: done}, 200, none},
		"time is up": {owns, moveOfWeb, script{0: finishes(3), 300: ended(stranded.Deadline, 3)}, 300,
			"! 3 connections to WEB on d1 were reset: the time of drain_connections is up"},
		"no path": {owns, moveOfWeb, script{0: ended(stranded.Untested, 1)}, 0,
			"! 1 connection to WEB on d1 was reset: the path from d2 to d1 has not been tested yet"},
		"earlier failover": {finishes(5), nil, script{0: finishes(5), 40: done}, 40, none},
		"old outcome":      {ended(stranded.Deadline, 3), nil, script{0: ended(stranded.Deadline, 3)}, 0, ""},
		"upgrade": {owns, moveOfWeb, script{0: finishes(5), 5: nil, 25: away, 45: restarting, 65: omits,
			70: reports(stranded.Drain{Phase: stranded.Idle}), 72: finishes(4), 80: omits, 88: done}, 88, none},
		"restart at first": {restarting, moveOfWeb, script{0: restarting, 20: finishes(2), 30: done}, 30, none},
		"keyword removed": {owns, moveOfWeb, script{0: finishes(5), 5: omits}, 15,
			"! 5 connections to WEB on d1 were reset: " + stranded.Stopped.Explain("d1", "d2")},
		"clusterd restarts": {owns, moveOfWeb,
			script{0: finishes(5), 5: away, 9: reports(stranded.Drain{Phase: stranded.Idle})}, 19,
			"! 5 connections to WEB on d1 were reset: " + stranded.Stopped.Explain("d1", "d2")},
		"undrain without a failback": {owns, moveOfWeb, script{0: finishes(5), 9: undrained}, 9,
			"unsafe: " + mayReturn("d1")},
		"director dies": {owns, moveOfWeb, script{0: finishes(5), 5: away}, 360,
			"unsafe: d1 does not report that its connections to WEB have ended"},
		"move unseen": {owns, moveOfWeb, script{0: owns}, 60,
			"unsafe: d1 does not report that its connections to WEB have ended"},
		"VIP returns": {owns, moveOfWeb, script{0: finishes(5), 9: returned}, 9, "unsafe: WEB has returned to d1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			r := newRemainder("d1", statusIn(c.before, began), nil, c.moves)
			_, err := r.await(t.Context(), c.script.from(began), &meter{w: io.Discard})
			var b strings.Builder
			finishOutcome{Finished: r.results}.show(&b)
			for _, line := range r.unsafe {
				b.WriteString("unsafe: " + line)
			}
			got, seconds := strings.TrimSpace(b.String()), int(time.Since(began)/time.Second)
			if err != nil || got != c.want || seconds != c.seconds {
				t.Errorf("%s: got %q after %d s (%v), want %q after %d s", name, got, seconds, err, c.want, c.seconds)
			}
		})
	}
}

func TestDrainShowsCount(t *testing.T) {
	const hint = idleHint + "d1\n"
	line := func(count, left string) string {
		return "the VIPs have moved; d1 is finishing " + count + " connections to WEB; " + left + " s left"
	}
	show := func(s script, width int) string {
		var b strings.Builder
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			r := newRemainder("d1", statusIn(owns, began), nil, moveOfWeb)
			if _, err := r.await(t.Context(), s.from(began), &meter{w: &b, width: width}); err != nil {
				t.Error(err)
			}
		})
		return b.String()
	}
	got := show(script{0: owns, 1: finishes(37), 2: finishes(30), 3: finishes(20), 30: finishes(2), 60: done}, 0)
	want := line("37", "299") + "\n" + line("20", "296") + "\n" + hint + line("2", "270") + "\n"
	if got != want {
		t.Errorf("a file gets\n%swant\n%s", got, want)
	}
	const erase = "\r\x1b[K"
	got = show(script{0: finishes(37), 1: finishes(30), 2: done}, 80)
	if want := erase + line("37", "300") + erase + line("30", "299") + erase; got != want {
		t.Errorf("a terminal gets %q, want %q", got, want)
	}
}

func TestDrainWaitIsCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b strings.Builder
		wait := func(ctx context.Context) error {
			r := newRemainder("d1", statusIn(owns, time.Now()), nil, moveOfWeb)
			_, err := r.await(ctx, script{0: finishes(2)}.from(time.Now()), &meter{w: &b})
			return stillDrained(err, "d1 is drained")
		}
		limited, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		e := api.AsError(wait(limited))
		if e.Code.ExitCode() != 9 || !strings.Contains(e.Message, "finishing 2 connections") ||
			!strings.Contains(e.Hint, "do not stop the director yet") {
			t.Errorf("--timeout gives %+v", e)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, interrupt)
		err := wait(ctx)
		if !errors.Is(err, context.Canceled) || !strings.Contains(b.String(), "the drain goes on") {
			t.Errorf("an interruption gives %v and %q", err, b.String())
		}
	})
}

func TestFailoverNamesFormerOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			phase    phase
			complete bool
			want     string
		}{
			{owns, false, ""},
			{done, true, ""},
			{finishes(37), true, "d1 is finishing 37 connections to WEB; 300 s left\n"},
			{ended(stranded.Failed, 2), true, "! " + finishing.Result{Instance: "WEB", From: "d1",
				Outcome: stranded.Outcome{Cause: stranded.Failed, Connections: 2}}.String() + "\n"},
		} {
			var b strings.Builder
			o, complete := formerOwners(statusIn(c.phase, time.Now()), moveOfWeb)
			if o.show(&b); b.String() != c.want || complete != c.complete {
				t.Errorf("got %q and %v, want %q and %v", b.String(), complete, c.want, c.complete)
			}
		}
	})
}

func TestMoveFromUnreachedOwnerWarns(t *testing.T) {
	for name, c := range map[string]struct {
		d1       phase
		from     string
		instance string
		warnings int
	}{
		"answers":           {owns, "d1", "WEB", 0},
		"silent":            {away, "d1", "WEB", 1},
		"known by adverts":  {away, "10.0.0.1", "WEB", 1},
		"lacks the keyword": {away, "d1", "DNS", 0},
	} {
		moves := []directors.Move{{Instance: c.instance, From: c.from, To: "d2"}}
		if got := unreachedOwners(statusIn(c.d1, time.Now()), moves); len(got) != c.warnings {
			t.Errorf("%s: got %q, want %d warnings", name, got, c.warnings)
		}
	}
}

// A backup can become fit between the plan of an undo and the undo, so that a VIP moves unexpectedly.
func TestGlanceAtUnplannedMove(t *testing.T) {
	if o := glance(t.Context(), nil, nil, moveOfWeb); len(o.Finished)+len(o.Finishing) > 0 {
		t.Errorf("got %+v", o)
	}
}
