package rollout_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/cluster"
	"quorate/cluster/rollout"
)

// machine is what both have in common.
type machine interface {
	Step(time.Duration, rollout.Event)
	Ready() []rollout.Action
	Deadline() (time.Duration, bool)
}

// TestRollout runs testdata/*.txt. One store lives through a file. The verbs:
//
//	others ID [n=N]                    somebody else pushes the input (n times, with ids ID-1 …)
//	break                              KeyActive leads nowhere now
//	push ID ask=d1+d2 [dry-run]        begins a push of the input, which may take 2 s to run
//	  [trial] [canary=d2] [confirm=1m]   watched for 1 s, for checks 3 s more
//	read [err=E]                       answers Read with what the store has
//	compared [unchanged] [err=E]       answers Compare
//	answer d1 … [silent]               answers Ask for some directors
//	judged [err=E] [together] [settle=5s]  answers Judge
//	txn [err=E] [lost]                 executes the transaction, or not with err; lost: its answer gets lost
//	seen d1=running d2=waiting …       answers Look; also refusing, silent, missed=d9, alive,
//	                                   owns=d1 takes=d1 worse=TEXT unowned=IP pending=N moving=TEXT err=E
//	                                   active=d1 unrouted=(TEXT,CAUSE)
//	tick at=1s                         the deadline
//
//	follower [saved=N] [name=d1]       begins a follower whose disk has generation N of the store
//	changed | saved [err=E] | caught-up [err=E] | offered N | withdrawn | restarted
//
//	on-trial ID [only=d1+d2] [for=9] [confirm]  somebody else's push is on trial now
//	keeper [tick] [leads]              what the keeper of d1 does
func TestRollout(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no golden files: %v", err)
	}
	for _, path := range files {
		e := &env{store: cluster.NewMachine()}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.HasArg("at") {
				var at string
				d.ScanArgs(t, "at", &at)
				e.now, err = time.ParseDuration(at)
				if err != nil {
					t.Fatal(err)
				}
			}
			return e.run(t, d)
		})
	}
}

type env struct {
	store *cluster.Machine
	now   time.Duration
	m     machine

	keeper *rollout.Keeper
	txn    cluster.Txn
	last   cluster.Generation
}

func (e *env) LocalRange(prefix string) ([]cluster.KV, int64) {
	return e.store.Range(prefix), e.store.Rev()
}

func fault(t *testing.T, d *datadriven.TestData) error {
	if !d.HasArg("err") {
		return nil
	}
	var text string
	d.ScanArgs(t, "err", &text)
	return errors.New(text)
}

func (e *env) run(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	gen := func(id string) cluster.Generation {
		return cluster.Generation{ID: id, Author: "op", Time: time.Unix(0, 0), Main: "k",
			Files: map[string]string{"k": d.Input}}
	}
	switch d.Cmd {
	case "others":
		n := 1
		d.MaybeScanArgs(t, "n", &n)
		for k := range n {
			g := gen(d.CmdArgs[0].Key)
			if n > 1 {
				g.ID += fmt.Sprint("-", k+1)
			}
			active, _ := e.store.Get(cluster.KeyActive)
			if err := g.Prepare(active); err != nil {
				t.Fatal(err)
			}
			if !e.store.Apply(cluster.PushTxn(active, g)).Succeeded {
				t.Fatal("the store refuses it")
			}
		}
		active, _ := e.store.Get(cluster.KeyActive)
		p, _ := cluster.DecodePointer(active.Value)
		return fmt.Sprintf("generation %d is active\n", p.Number)
	case "break":
		e.store.Apply(cluster.Txn{Then: []cluster.Op{{Key: cluster.KeyActive, Value: []byte("x")}}})
		return ""
	case "push":
		var ask string
		d.ScanArgs(t, "ask", &ask)
		r := rollout.Request{Generation: gen(d.CmdArgs[0].Key),
			Members: strings.Split(ask, "+"), DryRun: d.HasArg("dry-run"), Wait: 2 * time.Second}
		if d.HasArg("trial") {
			r.Trial = &rollout.Terms{By: "d1", Least: time.Second, Most: 3 * time.Second,
				Confirm: duration(t, d, "confirm")}
			d.MaybeScanArgs(t, "canary", &r.Trial.Canary)
		}
		e.m = rollout.NewPush(e.now, r, e)
		return e.actions()
	case "on-trial":
		active, _ := e.store.Get(cluster.KeyActive)
		g := gen(d.CmdArgs[0].Key)
		if err := g.Prepare(active); err != nil {
			t.Fatal(err)
		}
		before, _ := cluster.DecodePointer(active.Value)
		trial := &cluster.Trial{Before: before, Seconds: 9, Confirm: d.HasArg("confirm")}
		var only string
		if d.MaybeScanArgs(t, "only", &only); only != "" {
			trial.Only = strings.Split(only, "+")
		}
		e.store.Apply(cluster.TrialTxn(active, g, trial))
		return ""
	case "keeper":
		if e.keeper == nil {
			e.keeper = rollout.NewKeeper("d1", time.Unix(0, 0), e)
		}
		var ev rollout.Event = rollout.Changed{}
		if d.HasArg("tick") {
			ev = rollout.Tick{}
		}
		e.keeper.Step(e.now, ev, d.HasArg("leads"))
		out := e.describe(e.keeper.Ready())
		if at, ok := e.keeper.Deadline(); ok {
			out += fmt.Sprintf("until %v\n", at)
		}
		return out
	case "follower":
		var n int64
		d.MaybeScanArgs(t, "saved", &n)
		var g cluster.Generation
		if kv, ok := e.store.Get(cluster.GenerationKey(n)); ok {
			g, _ = cluster.DecodeGeneration(kv.Value)
		} else {
			g = cluster.Generation{Number: n, Hash: "x"}
		}
		name := "d1"
		d.MaybeScanArgs(t, "name", &name)
		f := rollout.NewFollower(name, g)
		f.Follow(e)
		e.m = f
		return e.actions()
	case "answer":
		for _, a := range d.CmdArgs {
			ev := rollout.Answered{Member: a.Key}
			if d.HasArg("silent") {
				ev.Err = errors.New("no answer")
			}
			if a.Key != "silent" && a.Key != "at" {
				e.m.Step(e.now, ev)
			}
		}
		return e.actions()
	}
	e.m.Step(e.now, e.event(t, d))
	return e.actions()
}

func (e *env) event(t *testing.T, d *datadriven.TestData) rollout.Event {
	err := fault(t, d)
	switch d.Cmd {
	case "read":
		kv, _ := e.store.Get(cluster.KeyActive)
		return rollout.BaseRead{Active: kv, Err: err}
	case "compared":
		return rollout.Compared{Unchanged: d.HasArg("unchanged"), Err: err}
	case "judged":
		return rollout.Judged{Err: err, Members: []string{"1", "2"}, Together: d.HasArg("together"),
			Settle: duration(t, d, "settle"), Soak: duration(t, d, "soak")}
	case "txn":
		if err != nil {
			return rollout.Committed{Err: err}
		}
		res := e.store.Apply(e.txn)
		if d.HasArg("lost") {
			return rollout.Committed{Err: errors.New("timeout")}
		}
		return rollout.Committed{Succeeded: res.Succeeded, Rev: res.Rev}
	case "seen":
		states := map[string]rollout.State{"waiting": rollout.Waiting, "running": rollout.Running,
			"refusing": rollout.Refusing, "silent": rollout.Silent}
		ev := rollout.Seen{Err: err}
		for _, a := range d.CmdArgs {
			switch {
			case a.Key == "at", a.Key == "err":
			case a.Key == "alive":
				ev.Alive = true
			case a.Key == "missed":
				ev.Missed = a.Vals
			case a.Key == "worse":
				ev.Worse = a.Vals
			case a.Key == "unowned":
				ev.Unowned = a.Vals
			case a.Key == "unrouted":
				ev.Unrouted = map[string]string{a.Vals[0]: a.Vals[1]}
			case a.Key == "moving":
				ev.Moving = a.Vals
			case a.Key == "pending":
				ev.Pending, _ = strconv.Atoi(a.Vals[0])
			case a.Key == "owns", a.Key == "takes", a.Key == "active":
				for i := range ev.Directors {
					if d := &ev.Directors[i]; slices.Contains(strings.Split(a.Vals[0], "+"), d.Member) {
						d.Owns++
						d.Takes, d.Active = a.Key == "takes", a.Key == "active"
					}
				}
			case states[a.Vals[0]] == 0:
				t.Fatalf("%s: %s", d.Pos, a)
			default:
				ev.Directors = append(ev.Directors, rollout.Progress{Member: a.Key, State: states[a.Vals[0]],
					Detail: a.Vals[0]})
			}
		}
		return ev
	case "tick":
		return rollout.Tick{}
	case "changed":
		return rollout.Changed{}
	case "saved":
		return rollout.Saved{Err: err}
	case "caught-up":
		return rollout.CaughtUp{Err: err}
	case "offered":
		g := cluster.Generation{Main: "k", Files: map[string]string{"k": d.Input}}
		d.ScanArgs(t, "n", &g.Number)
		g.Hash = g.ComputeHash()
		e.last = g
		return rollout.Offered{Generation: g}
	case "restarted":
		return rollout.Restarted{}
	case "withdrawn":
		return rollout.Withdrawn{Hash: e.last.Hash}
	}
	t.Fatalf("%s: unknown verb %s", d.Pos, d.Cmd)
	return nil
}

func duration(t *testing.T, d *datadriven.TestData, arg string) time.Duration {
	var text string
	if d.MaybeScanArgs(t, arg, &text); text == "" {
		return 0
	}
	v, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// actions prints what the machine wants, and when it wants to be asked again.
func (e *env) actions() string {
	out := e.describe(e.m.Ready())
	if f, ok := e.m.(*rollout.Follower); ok {
		s := f.Status()
		out += fmt.Sprintf("committed %d, saved %d", s.Committed, s.Saved.Number)
		if s.Err != nil {
			out += fmt.Sprintf(", failed %d: %v", s.Failed, s.Err)
		}
		out += "\n"
	}
	if at, ok := e.m.Deadline(); ok {
		out += fmt.Sprintf("until %v\n", at)
	}
	return out
}

func (e *env) describe(actions []rollout.Action) string {
	var b strings.Builder
	names := func(list []rollout.Progress) string {
		var out []string
		for _, p := range list {
			out = append(out, p.Member)
		}
		return strings.Join(out, " ")
	}
	for _, a := range actions {
		switch a := a.(type) {
		case rollout.Compare:
			fmt.Fprintf(&b, "compare with generation %d", a.Active.Number)
			if a.Lost {
				b.WriteString(", which cannot be read")
			}
			b.WriteString("\n")
		case rollout.Ask:
			fmt.Fprintf(&b, "ask %s, stage %d\n", strings.Join(a.Members, " "), a.Number)
		case rollout.Judge:
			fmt.Fprintf(&b, "judge the answers of %s\n", strings.Join(a.Agreed, " "))
		case rollout.Commit:
			e.txn = a.Txn
			for _, op := range a.Txn.Then {
				fmt.Fprintf(&b, "write %s", op.Key)
				if on, _ := cluster.DecodeActive(op.Value); op.Key == cluster.KeyActive && on.Trial != nil {
					fmt.Fprintf(&b, ": %d on trial for %ds", on.Number, on.Trial.Seconds)
					if len(on.Trial.Only) > 0 {
						fmt.Fprintf(&b, " on %s, others run %d", strings.Join(on.Trial.Only, " "),
							on.Trial.Before.Number)
					}
					if on.Trial.Confirm {
						b.WriteString(", to be confirmed")
					}
				}
				b.WriteString("\n")
			}
		case rollout.Withdraw:
			fmt.Fprintf(&b, "withdraw from %s\n", strings.Join(a.Members, " "))
		case rollout.Accepted:
			fmt.Fprintf(&b, "accepted: generation %d, %s\n", a.Generation.Number,
				[...]string{"", "now", "earlier", "by others"}[a.How])
		case rollout.Look:
			fmt.Fprintf(&b, "look for generation %d\n", a.Number)
		case rollout.Moved:
			fmt.Fprintf(&b, "%s: %s\n", a.Member, a.Detail)
		case rollout.End:
			fmt.Fprintf(&b, "end: %s", [...]string{"", "unchanged", "checked", "refused", "no quorum",
				"invalid",
				"too large", "raced", "unsure", "active", "failed", "timed out", "missed", "returned",
				"abandoned"}[a.Outcome])
			for _, s := range []string{names(a.Late), names(a.Failed), strings.Join(a.Missed, " "),
				strings.Join(a.Worse, " ")} {
				if s != "" {
					b.WriteString(", " + s)
				}
			}
			if a.Err != nil {
				b.WriteString(": " + a.Err.Error())
			}
			b.WriteString("\n")
		case rollout.Watch:
			fmt.Fprintf(&b, "watch %s for %v, %d checks pending%s\n", strings.Join(a.Members, " "), a.Most,
				a.Pending, strings.Join(append([]string{""}, a.Moving...), ", "))
		case rollout.GoingBack:
			fmt.Fprintf(&b, "generation %d by %s: %s\n", a.Generation.Number, a.Generation.Author,
				a.Generation.Message)
		case rollout.Save:
			fmt.Fprintf(&b, "save generation %d\n", a.Generation.Number)
		case rollout.Activate:
			fmt.Fprintf(&b, "activate generation %d\n", a.Generation.Number)
		case rollout.Stage:
			fmt.Fprintf(&b, "stage generation %d\n", a.Generation.Number)
		default:
			fmt.Fprintf(&b, "%s\n", strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", a), "rollout.")))
		}
	}
	return b.String()
}
