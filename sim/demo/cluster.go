package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"quorate/api"
	"quorate/sim/netns"
)

const ctlTimeout = 40 * time.Second // of one clusterctl; a guest is slow

// director is the files of one director.
type director struct {
	name, state, run, log string
}

func (s *session) newDirector(name string) director {
	base := filepath.Join(netns.Scratch, name)
	return director{name: name, state: filepath.Join(base, "state"), run: filepath.Join(base, "run"),
		log: filepath.Join(s.Keep, name+".log")}
}

func (d director) makeDirs() error {
	return errors.Join(os.MkdirAll(d.run, 0o755), os.MkdirAll(d.state, 0o700))
}

func (d director) socket() string { return filepath.Join(d.run, "ctl.sock") }

// ctl runs clusterctl on a director and returns what it printed. An error has what it complained
// about.
func (s *session) ctl(ctx context.Context, host string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, ctlTimeout)
	defer cancel()
	out, err := s.lab.Host(host).Command(ctx, s.programs.Clusterctl, args...).Output()
	if err != nil {
		return out, fmt.Errorf("on %s: clusterctl %s: %w", host, strings.Join(args, " "), err)
	}
	return out, nil
}

// daemon starts clusterd on a director.
func (s *session) daemon(ctx context.Context, d director) error {
	log, err := os.Create(d.log)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // clusterd has its own descriptor
	cmd := s.lab.Host(d.name).Command(ctx, s.programs.Clusterd,
		"-n", "--state-dir", d.state, "--run-dir", d.run, "--log-format", "json")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	if s.ECMP {
		// In a guest, the client shares one CPU with all workers, and each new connection wakes them.
		_ = syscall.Setpriority(syscall.PRIO_PGRP, cmd.Process.Pid, 4)
	}
	go func() { _ = cmd.Wait() }()
	// The control socket is the last thing it opens. Asking with clusterctl would cost a guest
	// dearly.
	return s.poll(ctx, 30*time.Second, "clusterd on "+d.name+" to listen", func() error {
		conn, err := net.Dial("unix", d.socket())
		if err == nil {
			err = conn.Close()
		}
		return err
	})
}

// form makes the directors a cluster: init on the first, join on the others.
func (s *session) form(ctx context.Context) error {
	first := s.directors[0]
	if err := first.makeDirs(); err != nil {
		return err
	}
	out, err := s.ctl(ctx, first.name, "--socket", first.socket(), "init", "--unrestricted", "--name",
		first.name,
		"--address", s.address(first), "--state-dir", first.state, "--uses",
		strconv.Itoa(maxDirectors-1), "-o", "json")
	if err != nil {
		return err
	}
	var made struct {
		Token string `json:"token"`
	}
	if err := json.Unmarshal(out, &made); err != nil || made.Token == "" {
		return fmt.Errorf("clusterctl init printed no token: %q", out)
	}
	if err := s.daemon(ctx, first); err != nil {
		return err
	}
	s.say("cluster", "%s: clusterctl init", first.name)
	s.token = made.Token
	for _, d := range s.directors[1:] {
		if err := s.join(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// join adds a director to the cluster and starts it.
func (s *session) join(ctx context.Context, d director) error {
	if err := d.makeDirs(); err != nil {
		return err
	}
	if _, err := s.ctl(ctx, d.name, "--socket", d.socket(), "join", s.token, "--name", d.name,
		"--address", s.address(d), "--state-dir", d.state); err != nil {
		return err
	}
	if err := s.daemon(ctx, d); err != nil {
		return err
	}
	s.say("cluster", "%s: clusterctl join", d.name)
	return nil
}

func (s *session) address(d director) string {
	return s.lab.Host(d.name).Addr().String()
}

// push makes the example the cluster's configuration.
func (s *session) push(ctx context.Context, file string) error {
	first := s.directors[0]
	if _, err := s.ctl(ctx, first.name, "--socket", first.socket(), "push", file, "-m", "demo"); err != nil {
		return err
	}
	s.say("push", "clusterctl push %s", filepath.Base(file))
	return nil
}

// share opens connections that the client holds until loading ends, and waits until the kernels of
// all directors have them.
func (s *session) share(ctx, loading context.Context) error {
	first := s.directors[0]
	err := s.poll(ctx, serveLimit, "the long-lived connections to open",
		func() error { return s.client.hold(loading) })
	if err != nil {
		return err
	}
	err = s.poll(ctx, shareLimit, "the directors to sync connections", func() error {
		out, err := s.ctl(ctx, first.name, "--socket", first.socket(), "show", "sync", "-o", "json")
		if err != nil {
			return err
		}
		var all api.Sync
		if err := json.Unmarshal(out, &all); err != nil {
			return err
		}
		for _, n := range all.Nodes {
			if n.Off != "" || !n.Joined || !n.Caught || n.Lacks > 0 || n.Conns < len(s.client.held) {
				return fmt.Errorf("%s is not ready: %+v", n.Node, n)
			}
		}
		if len(all.Nodes) < len(s.directors) {
			return fmt.Errorf("some directors did not answer: %v", all.Silent)
		}
		return nil
	})
	if err == nil {
		s.say("flows", "%d long-lived connections are open and synced to every director", len(s.client.held))
	}
	return err
}

// status is the part of "clusterctl status -o json" that the demo shows.
type status struct {
	Verdict    string          `json:"verdict"`
	Generation int64           `json:"generation"`
	Quorum     json.RawMessage `json:"quorum"`
	VIPs       []struct {
		VIP   string `json:"vip"`
		Owner string `json:"owner"`
	} `json:"vips"`
	Nodes []struct {
		Name      string `json:"name"`
		Instances []struct {
			Priority int `json:"priority"`
		} `json:"instances"`
	} `json:"nodes"`
}

// best returns the director with the highest priority other than except, or "" if one of them has
// not reported its priority yet.
func (st status) best(except string) (name string) {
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

// owner is who the status says has the address.
func (st status) owner(vip string) string {
	for _, v := range st.VIPs {
		if strings.HasPrefix(v.VIP, vip) {
			return v.Owner
		}
	}
	return ""
}

func (s *session) status(ctx context.Context, d director) (status, error) {
	var st status
	out, err := s.ctl(ctx, d.name, "--socket", d.socket(), "status", "-o", "json")
	if jsonErr := json.Unmarshal(out, &st); jsonErr != nil {
		return st, errors.Join(err, fmt.Errorf("status of %s: %w", d.name, jsonErr))
	}
	return st, nil // a DEGRADED verdict is an exit status too, and no failure here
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
		b, err := os.ReadFile(d.log)
		if err != nil {
			continue // no log, no transitions: the kernels' view is in the report anyway
		}
		for _, line := range strings.Split(string(b), "\n") {
			e := entry{Node: d.name}
			if json.Unmarshal([]byte(line), &e) == nil && strings.HasPrefix(e.Event, "vrrp.") && e.To != "" {
				out = append(out, e)
			}
		}
	}
	return out
}
