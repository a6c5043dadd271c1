package real

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/config"
	"quorate/internal/base/sibling"
	"quorate/internal/harness/lab"
	"quorate/internal/rules/problem"
	"quorate/sim"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// Directors of a scenario that pushes are a cluster, made as an operator makes one: clusterctl
// init, and join on the others. The files of a member are in a directory of its own, which stays
// when its power fails.

// What an operator does with a push that had no answer, as in package sim.
const (
	pushTries = 4
	pushPause = time.Second
	pushWait  = 8 * time.Second // of one clusterctl
)

// noQuorum is clusterctl's exit status, and the others after which nothing can be gained by
// asking again.
const (
	exitUsage    = 2
	exitInvalid  = 4
	exitNoQuorum = 6
	exitConflict = 7
)

// acked is a push that somebody was told is safe.
type acked struct {
	id         string
	generation int64
	unchanged  bool // the generation had this content already, so the history does not name the push
}

// generation is what a push means to the hosts.
type generation map[string]*config.Config

func (h *host) stateDir() string { return filepath.Join(h.s.p.Dir, h.name+".state") }

// asMember returns the host as a member of the cluster.
func (h *host) asMember() lab.Director {
	return lab.Director{Machine: h, Programs: h.s.programs, Name: h.name, Address: h.cards[0].base.Addr().String(),
		StateDir: h.stateDir(), RunDir: h.runDir(), Flags: []string{"--log-format", "json"}}
}

// Run implements lab.Machine.
func (h *host) Run(ctx context.Context, argv []string, stdout, stderr io.Writer) (int, error) {
	p, err := h.Start(ctx, argv, stdout, stderr)
	if err != nil {
		return 0, err
	}
	return p.Wait()
}

// ctl runs clusterctl on a member and returns what it printed.
func (h *host) ctl(args ...string) (string, error) { return h.asMember().Ctl(h.s.ctx, args...) }

// form makes the cluster and waits until all are voters. What that takes is not the scenario's
// time.
func (s *session) form() error {
	for _, h := range s.hosts {
		if h.director && h.program == "" {
			h.member = true
			s.members = append(s.members, h)
		}
	}
	if len(s.members) == 0 {
		return errors.New("this step needs a director that runs clusterd, but all run keepalived or FRR")
	}
	s.generations = map[string]generation{}
	var err error
	if s.programs.Clusterd, err = sibling.Find(s.p.BinDir, sibling.Clusterd); err != nil {
		return err
	}
	if s.programs.Clusterctl, err = sibling.Find(s.p.BinDir, sibling.Clusterctl); err != nil {
		return err
	}
	var directors []lab.Director
	for _, h := range s.members {
		if err := h.MkdirAll(h.stateDir(), 0o700); err != nil {
			return err
		}
		if s.small {
			if _, err := run(s.ctx, h, nil, "mount", "-t", "tmpfs", "-o", "size=40m", "tmpfs",
				h.stateDir()); err != nil {
				return fmt.Errorf("create a separate disk for %s: %w", h.name, err)
			}
		}
		directors = append(directors, h.asMember())
	}
	_, err = lab.Form(s.ctx, lab.FormOptions{}, directors...)
	for _, h := range s.members {
		h.logged = -1 // without a generation it elects nobody
	}
	return err
}

// Push is "clusterctl push" by an operator who tries again, with the same id, where there was no
// answer. It goes on while the scenario does. How far members are apart when they activate it, the
// simulator decides for itself; real ones differ anyway.
func (s *session) Push(c scenario.Push) error {
	p := &push{s: s, began: s.mark}
	if c.At != "" {
		var err error
		if p.at, err = s.host(c.At); err != nil {
			return err
		}
		if !p.at.member {
			return fmt.Errorf("%s is not a member of the cluster", p.at.name)
		}
	}
	s.pushes++
	p.id = fmt.Sprintf("push-%d", s.pushes)
	g := generation{}
	for _, h := range s.members {
		conf, err := parseConf(h.name, c.Text)
		if err != nil {
			return err
		}
		if err := s.readyServers(conf); err != nil {
			return err
		}
		g[h.name] = conf
	}
	s.set(func() {
		s.generations[p.id] = g
		for _, c := range g {
			s.addVIPs(c)
		}
		s.watch.look(s)
	})
	text, err := withScripts(c.Text, s.makeScripts)
	if err != nil {
		return err
	}
	p.file = filepath.Join(s.p.Dir, p.id+".conf")
	for _, h := range s.members {
		if err := h.Write(p.file, []byte(text+"\n"), 0o644); err != nil {
			return err
		}
	}
	s.set(func() { s.onTheirWay++ })
	s.pushing.Go(func() {
		said := p.operate()
		s.set(func() { s.onTheirWay--; s.told(p.id + ": " + said) })
	})
	return nil
}

// told adds what somebody said to the events; the lock is held.
func (s *session) told(text string) {
	s.news = append(s.news, sim.Moment{At: s.fabric.now(), Host: "-", Kind: "store", Text: text})
}

// push is one on its way.
type push struct {
	s          *session
	at         *host // whom it asks first
	id, file   string
	began      time.Duration // the stage's mark
	unfinished []byte        // of a line that clusterctl prints
}

// Write takes what clusterctl prints: an object per step.
func (p *push) Write(b []byte) (int, error) {
	p.unfinished = append(p.unfinished, b...)
	for {
		line, rest, whole := bytes.Cut(p.unfinished, []byte("\n"))
		if !whole {
			return len(b), nil
		}
		p.unfinished = rest
		var step struct {
			Step, Result string
			Generation   int64
		}
		if json.Unmarshal(line, &step) != nil || step.Generation == 0 || step.Step != "commit" &&
			step.Result == "" {
			continue
		}
		p.s.set(func() {
			if !slices.ContainsFunc(p.s.acked, func(a acked) bool { return a.id == p.id }) {
				p.s.acked = append(p.s.acked, acked{p.id, step.Generation, step.Result == "unchanged"})
			}
			if p.s.committed.of != p.id {
				p.s.committed = commit{p.id, p.began, p.s.fabric.now()}
			}
		})
	}
}

// mayHaveCommitted reports whether the error that push -o jsonl printed leaves the outcome open.
func mayHaveCommitted(stderr string) bool {
	for line := range strings.Lines(stderr) {
		if e := new(api.Error); json.Unmarshal([]byte(line), e) == nil && e.Cause == problem.Uncertain {
			return true
		}
	}
	return false
}

// operate tries directors until one has an answer, and returns what became of the push.
func (p *push) operate() (said string) {
	s := p.s
	said = "no director answers"
	for try := range pushTries {
		if try > 0 && s.sleep(pushPause) != nil {
			return "cancelled because the scenario ended"
		}
		list, most := s.reaching()
		if p.at != nil && try == 0 {
			list, most = []*host{p.at}, 1
		}
		for i, h := range list {
			if !s.serves(h) || s.ctx.Err() != nil {
				continue
			}
			p.unfinished = nil
			var stderr bytes.Buffer
			code, err := h.asMember().CtlTo(s.ctx, p, &stderr, "push", p.file, "-m", p.id, "--id", p.id, "--timeout",
				pushWait.String(), "-o", "jsonl")
			switch {
			case err == nil:
				return "done"
			case code == exitUsage, code == exitInvalid, code == exitConflict:
				return "refused: " + err.Error()
			case code == exitNoQuorum && i >= most && !mayHaveCommitted(stderr.String()):
				return "refused: " + err.Error()
			}
			said = err.Error()
		}
	}
	return "not confirmed: " + said
}

// commit is the moment at which a push was committed, and the mark that it began with.
type commit struct {
	of        string
	began, at time.Duration
}

// settled has within= count from the commit of the push that was the last fault: what a process
// needs to start and to read the file is not the scenario's time.
func (s *session) settled() {
	s.set(func() {
		if s.committed.of != "" && s.committed.began == s.mark {
			s.mark = s.committed.at
		}
	})
}

// reaching are the members, first those that reach a majority, and how many do.
func (s *session) reaching() (list []*host, most int) {
	s.fabric.mu.Lock()
	defer s.fabric.mu.Unlock()
	s.watch.Lock()
	defer s.watch.Unlock()
	var alone []*host
	for _, h := range s.members {
		n := 0
		for _, o := range s.members {
			if o == h || o.daemon != nil && !o.paused && s.hear(h, o, 0, wire.ClassRaft) {
				n++
			}
		}
		if 2*n > len(s.members) {
			list = append(list, h)
		} else {
			alone = append(alone, h)
		}
	}
	return append(list, alone...), len(list)
}

// serves reports whether a director's daemon runs.
func (s *session) serves(h *host) bool {
	s.watch.Lock()
	defer s.watch.Unlock()
	return h.on && h.daemon != nil && !h.paused
}

// runs is the generation that a director's present daemon runs.
func (h *host) runs() (n int64, err error) {
	list, err := h.events()
	for _, e := range list {
		if e.Generation > 0 {
			n = e.Generation
		}
	}
	return n, err
}

// settle takes over which configuration each member runs by now.
func (s *session) settle() error {
	s.settled()
	for _, h := range s.members {
		n, err := h.runs()
		if err != nil {
			return err
		}
		s.set(func() {
			for _, a := range s.acked {
				if g := s.generations[a.id]; a.generation == n && g != nil {
					h.conf = g[h.name]
				}
			}
		})
	}
	return nil
}

func (s *session) ExpectGeneration(c scenario.Generation) (string, error) {
	some := false
	for _, h := range s.members {
		if h.daemon == nil || h.paused || c.Node != "" && c.Node != h.name {
			continue
		}
		n, err := h.runs()
		if err != nil {
			return "", err
		}
		if n != c.Number {
			return "", scenario.Failed("%s runs generation %d, expected generation=%d", h.name, n, c.Number)
		}
		some = true
	}
	if !some {
		return "", scenario.Failed("no director is running")
	}
	return "", nil
}

// Put is a write that is no push. From outside only tokens can be written; one that was made must
// never be lost, as any key.
func (s *session) Put(c scenario.Put) error {
	if c.Lease > 0 {
		return scenario.Cannot("\"put\" with lease= needs --backend sim: the API of a real cluster does not " +
			"offer leases")
	}
	list, _ := s.reaching()
	if c.At != "" {
		h, err := s.host(c.At)
		if err != nil {
			return err
		}
		list = []*host{h}
	}
	s.pushing.Go(func() {
		said := "no director answers"
		for _, h := range list {
			if !s.serves(h) {
				continue
			}
			if _, err := h.ctl("token", "create", "-o", "json", "--timeout", "3s"); err != nil {
				said = err.Error()
				continue
			}
			said = "done"
			break
		}
		s.set(func() {
			if said == "done" {
				s.tokens++
			}
			s.told("put " + c.Key + ": " + said)
		})
	})
	return nil
}

// storeWrong is S3 and L1 of the store, from outside: a majority that reaches each other knows
// everything that was acknowledged, and all of it run the newest generation of that.
func (s *session) storeWrong() (wrong []string) {
	if len(s.members) == 0 {
		return nil
	}
	s.fabric.mu.Lock()
	s.watch.Lock()
	up := slices.DeleteFunc(slices.Clone(s.members),
		func(h *host) bool { return !h.on || h.daemon == nil || h.paused })
	for _, a := range up {
		group := slices.DeleteFunc(slices.Clone(up),
			func(b *host) bool { return a != b && !s.hear(a, b, 0, wire.ClassRaft) })
		if 2*len(group) > len(s.members) {
			up = group
			break
		}
	}
	promised, tokens := slices.Clone(s.acked), s.tokens
	s.watch.Unlock()
	s.fabric.mu.Unlock()
	if 2*len(up) <= len(s.members) || len(promised) == 0 {
		return nil
	}
	history, err := up[0].ctl("history", "-o", "json")
	if err != nil {
		return []string{"the store on " + up[0].name + " does not respond, " +
			"although a majority is reachable: " +
			err.Error()}
	}
	list, err := up[0].ctl("token", "list", "-o", "json")
	var made []json.RawMessage
	if err = cmp.Or(err, json.Unmarshal([]byte(list), &made)); err != nil {
		return []string{err.Error()}
	}
	if len(made) < tokens {
		wrong = append(wrong, fmt.Sprintf(`the store on %s has lost data: it has only %d of the %d writes `+
			`that the cluster acknowledged in "put" steps`, up[0].name, len(made), tokens))
	}
	var newest int64
	for _, a := range promised {
		if newest = max(newest, a.generation); !a.unchanged && !strings.Contains(history, `"`+a.id+`"`) {
			wrong = append(wrong, fmt.Sprintf("%s was acknowledged but is missing from the history on %s",
				a.id,
				up[0].name))
		}
	}
	for _, h := range up {
		if n, err := h.runs(); err != nil {
			wrong = append(wrong, fmt.Sprintf("cannot check that %s runs generation %d: %v",
				h.name, newest, err))
		} else if n < newest {
			wrong = append(wrong, fmt.Sprintf("%s runs generation %d, although the cluster acknowledged "+
				"the push of generation %d",
				h.name, n, newest))
		}
	}
	return wrong
}
