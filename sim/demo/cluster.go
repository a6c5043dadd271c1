package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/sim/netns"
)

// director returns the director on a host. Its daemon appends to NAME.log.
func (s *session) director(name string) lab.Director {
	host := lab.Namespace{Host: s.lab.Host(name), Log: s.logOf(name)}
	if s.ECMP {
		// In a guest, the client shares one CPU with all workers, and each new connection wakes them.
		host.Wrapper = []string{"nice", "-n4"}
	}
	d := lab.NewDirector(host, s.programs, netns.Scratch)
	d.Flags = []string{"--log-format", "json"}
	return d
}

func (s *session) logOf(director string) string { return filepath.Join(s.Keep, logFile(director)) }

func logFile(director string) string { return director + ".log" }

// form makes the directors a cluster.
func (s *session) form(ctx context.Context) (err error) {
	var all []lab.Director
	for _, name := range s.directors {
		if err := os.WriteFile(s.logOf(name), nil, 0o644); err != nil { // --keep may hold an earlier run
			return err
		}
		all = append(all, s.director(name))
	}
	verb := "init"
	s.token, err = lab.Form(ctx, lab.FormOptions{SpareJoins: maxDirectors - len(all), Started: func(d lab.Director) {
		s.say("cluster", "%s: clusterctl %s", d.Name, verb)
		verb = "join"
	}}, all...)
	return err
}

// push makes the example the cluster's configuration.
func (s *session) push(ctx context.Context, file string) error {
	first := s.director(s.directors[0])
	if _, err := first.Ctl(ctx, "push", file, "-m", "demo"); err != nil {
		return err
	}
	s.say("push", "clusterctl push %s", filepath.Base(file))
	return nil
}

// share opens connections that the client holds until loading ends, and waits until the kernels of
// all directors have them.
func (s *session) share(ctx, loading context.Context) error {
	first := s.director(s.directors[0])
	err := poll.Until(ctx, serveLimit, "the long-lived connections to open", func() (err error) {
		s.held, err = s.client.OpenMany(ctx, holds)
		return err
	})
	if err != nil {
		return err
	}
	for _, c := range s.held {
		go c.Keep(loading, holdEvery)
	}
	err = poll.Until(ctx, shareLimit, "the directors to sync connections", func() error {
		out, err := first.Ctl(ctx, "show", "sync", "-o", "json")
		if err != nil {
			return err
		}
		var all api.Sync
		if err := json.Unmarshal([]byte(out), &all); err != nil {
			return err
		}
		for _, n := range all.Nodes {
			if n.Off != "" || !n.Joined || !n.Caught || n.Lacks > 0 || n.Conns < len(s.held) {
				return fmt.Errorf("%s is not ready: %+v", n.Node, n)
			}
		}
		if len(all.Nodes) < len(s.directors) {
			return fmt.Errorf("some directors did not answer: %v", all.Silent)
		}
		return nil
	})
	if err == nil {
		s.say("flows", "%d long-lived connections are open and synced to every director", len(s.held))
	}
	return err
}

// best returns the director with the highest priority other than except, or "" if one of them has
// not reported its priority yet.
func best(st lab.Status, except string) (name string) {
	highest := 0
	for _, n := range st.Nodes {
		if n.Name == except {
			continue
		}
		if len(n.Instances) == 0 {
			return ""
		}
		if p := n.Instances[0].Priority; p > highest {
			name, highest = n.Name, p
		}
	}
	return name
}

// reportedOwner is who the status says has the address.
func reportedOwner(st lab.Status, vip string) string {
	for _, v := range st.VIPs {
		if strings.HasPrefix(v.VIP, vip) {
			return v.Owner
		}
	}
	return ""
}

// entry is a transition that a director has logged.
type entry struct {
	Time     time.Time `json:"time"`
	Node     string    `json:"-"`
	Instance string    `json:"instance"`
	Event    string    `json:"event"`
	From     string    `json:"from"`
	To       string    `json:"to"`
	Reason   string    `json:"reason"`
	Detail   string    `json:"detail"`
}

// transitions reads the directors' logs.
func (s *session) transitions() []entry {
	var out []entry
	for _, d := range s.directors {
		b, err := os.ReadFile(s.logOf(d))
		if err != nil {
			continue // no log, no transitions: the kernels' view is in the report anyway
		}
		for _, line := range strings.Split(string(b), "\n") {
			e := entry{Node: d}
			if json.Unmarshal([]byte(line), &e) == nil && strings.HasPrefix(e.Event, "vrrp.") && e.To != "" {
				out = append(out, e)
			}
		}
	}
	return out
}
