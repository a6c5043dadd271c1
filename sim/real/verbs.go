package real

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/sim/scenario"
)

var _ interface {
	scenario.Backend
	scenario.Platform
	scenario.Baseline
} = (*session)(nil)

// each does something to hosts at the same time.
func (s *session) each(names []string, f func(*host) error) error {
	hosts := make([]*host, len(names))
	errs := make([]error, len(names))
	for i, name := range names {
		if hosts[i], errs[i] = s.host(name); errs[i] != nil {
			return errs[i]
		}
	}
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() { errs[i] = f(h) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (s *session) Stop(hosts []string) error   { return s.each(hosts, (*host).stop) }
func (s *session) Kill(hosts []string) error   { return s.each(hosts, (*host).kill) }
func (s *session) Crash(hosts []string) error  { return s.each(hosts, (*host).crash) }
func (s *session) Start(hosts []string) error  { return s.each(hosts, (*host).start) }
func (s *session) Resume(hosts []string) error { return s.each(hosts, (*host).resume) }

func (s *session) Restart(hosts []string) error {
	return s.each(hosts, func(h *host) error { return errors.Join(h.stop(), h.startDaemon()) })
}

func (s *session) Run(c scenario.Run) error {
	if s.from < 0 {
		s.from = s.fabric.now()
	}
	s.from += c.For
	for {
		left := s.from - s.fabric.now()
		if left <= 0 {
			return nil
		}
		if err := s.gone(); err != nil {
			return err
		}
		s.judge()
		s.sample()
		if err := s.sleep(min(left, 10*time.Millisecond)); err != nil {
			return err
		}
	}
}

func (s *session) Recover() error {
	for _, h := range s.hosts {
		for name, file := range h.scripts {
			if err := h.setResult(file, h.usualExit(name), 0); err != nil {
				return err
			}
		}
		for _, file := range h.files {
			if err := h.setResult(file, 0, 0); err != nil {
				return err
			}
		}
		for port := range h.ports {
			if err := h.serve(port, "up", 0); err != nil {
				return err
			}
		}
		for _, c := range h.cards {
			s.half(h, c, false, false)
			if err := h.cable(c, true); err != nil {
				return err
			}
		}
		if err := h.filter(scenario.Filter{}); err != nil {
			return err
		}
		if h.paused {
			if err := h.resume(); err != nil {
				return err
			}
		}
		if !h.on || h.director && h.daemon == nil && (h.conf != nil || h.member) {
			if err := h.start(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *session) Pause(c scenario.Pause) error {
	h, err := s.host(c.Node)
	if err != nil {
		return err
	}
	if err := h.Kill(unix.SIGSTOP); err != nil {
		return err
	}
	s.set(func() { h.paused = true })
	h.condition("paused")
	if c.For > 0 {
		timer := time.AfterFunc(c.For, func() { _ = h.resume() }) // what it may fail with shows in the next claim
		// Once the lab is closed, the ID of its namespace may belong to a host of another lab.
		context.AfterFunc(s.ctx, func() { timer.Stop() })
	}
	return nil
}

func (h *host) resume() error {
	h.s.set(func() { h.paused = false })
	h.condition("")
	return h.Kill(unix.SIGCONT)
}

// Clock sets the clock of a director, which has one of its own in a guest.
func (s *session) Clock(c scenario.Clock) error {
	h, err := s.host(c.Host)
	if err != nil {
		return err
	}
	if h.guest == nil {
		return scenario.Cannot("%s shares this machine's clock, so changing its clock needs --backend sim", h.name)
	}
	return h.Clock(c.Step, c.PPM)
}

// Script sets what a vrrp_script returns: its program is one that reads a file.
func (s *session) Script(c scenario.Script) error {
	h, err := s.host(c.Node)
	if err != nil {
		return err
	}
	file, ok := h.scripts[c.Name]
	if !ok {
		return fmt.Errorf("%s has no vrrp_script %s", h.name, c.Name)
	}
	return h.setResult(file, c.Exit, c.Flap)
}

// setResult writes a number to the file of a script or tracker, and ends any flapping of that file. If flap
// is positive, the file alternates between the number and 0.
func (h *host) setResult(file string, number int, flap time.Duration) error {
	h.flapping.Lock()
	defer h.flapping.Unlock()
	h.results[file]++
	gen := h.results[file]
	write := func(n int) error { return h.Write(file, fmt.Appendln(nil, []int{number, 0}[n%2]), 0o644) }
	h.s.repeat(flap, func(n int) bool {
		h.flapping.Lock()
		defer h.flapping.Unlock()
		if h.results[file] != gen {
			return false
		}
		_ = write(n) // shows in the next expectation
		return true
	})
	return write(0)
}

// repeat calls f with 1, 2, 3 and so on after each interval, until f returns false or the scenario
// ends. It does nothing if the interval is zero.
func (s *session) repeat(interval time.Duration, f func(n int) bool) {
	if interval <= 0 {
		return
	}
	go func() {
		for n := 1; s.sleep(interval) == nil && f(n); n++ {
		}
	}()
}

// sleep waits for d. It returns an error if the scenario has ended.
func (s *session) sleep(d time.Duration) error {
	select {
	case <-s.ctx.Done():
	case <-time.After(d):
	}
	return s.ctx.Err()
}

// scriptLine finds the program of a vrrp_script block.
var scriptLine = regexp.MustCompile(`(?s)(vrrp_script\s+(\S+)\s*\{[^}]*?\bscript\s+)("[^"]*"|\S+)`)

// checkBlock finds the built-in check of a vrrp_script. A scenario's hosts run no such service, so a program takes
// its place.
var checkBlock = regexp.MustCompile(`(vrrp_script\s+\S+\s*\{[^{}]*?)\b[A-Z]+_(?:CHECK|GET)\s*\{(?:[^{}]|\{[^{}]*\})*\}`)

// guestInterval is the shortest advert interval that a guest keeps, see package sim/uml.
const guestInterval = 50 * time.Millisecond

func (s *session) Stage(scenario.Conf) error {
	return scenario.Cannot(stagedAlone)
}

// Conf writes each director's file and starts or reloads its daemon.
func (s *session) Conf(c scenario.Conf) error {
	for _, name := range c.Nodes {
		h, err := s.host(name)
		if err != nil {
			return err
		}
		if h.member {
			return scenario.Cannot("%s is a cluster member: change its configuration with the \"push\" verb",
				h.name)
		}
		if err := h.configure(c.Text); err != nil {
			return err
		}
	}
	return s.each(c.Nodes, func(h *host) error {
		switch {
		case h.daemon != nil:
			return h.reload()
		case h.on && !h.ran:
			return h.startDaemon()
		}
		return nil
	})
}

// configure writes a director's file, in which scripts and files are those of this run.
func (h *host) configure(text string) error {
	s := h.s
	c, err := parseConf(h.name, text)
	if err != nil {
		return err
	}
	for _, i := range c.Instances {
		if s.p.Backend == "uml" && i.AdvertInt.V < guestInterval {
			return scenario.Cannot("advert_int %v is too short for the slow CPU of a uml guest: use at least %v, "+
				"or another backend",
				i.AdvertInt.V, guestInterval)
		}
	}
	if err := s.readyServers(c); err != nil {
		return err
	}
	s.set(func() {
		h.conf = c
		s.addVIPs(c)
		s.watch.look(s)
	})
	if text, err = withScripts(text, h.makeScript); err != nil {
		return err
	}
	if text, err = substitute(text, fileLine, h.makeTrackFile); err != nil {
		return err
	}
	return h.Write(h.confPath(), []byte(text+"\n"), 0o644)
}

// primaryLine finds the flag of a script whose usual result depends on the director.
var primaryLine = regexp.MustCompile(`(?m)^\s*primary\b`)

// withScripts makes each vrrp_script run the program that create returns for its name.
func withScripts(text string, create func(name string) (string, error)) (string, error) {
	return substitute(checkBlock.ReplaceAllString(text, "${1}script -\n"), scriptLine, create)
}

// makeScripts writes a script's program on every member, and returns a path that each expands to its own.
func (s *session) makeScripts(name string) (string, error) {
	for _, h := range s.members {
		if _, err := h.makeScript(name); err != nil {
			return "", err
		}
	}
	return filepath.Join(s.p.Dir, "${_INSTANCE}-"+name+".sh"), nil
}

// substitute replaces the path in each matching block by the one that create returns for the block's
// name. A scenario must not depend on the files of this machine.
func substitute(text string, block *regexp.Regexp, create func(name string) (string, error)) (string, error) {
	var errs []error
	text = block.ReplaceAllStringFunc(text, func(m string) string {
		parts := block.FindStringSubmatch(m)
		path, err := create(parts[2])
		errs = append(errs, err)
		return parts[1] + `"` + path + `"`
	})
	return text, errors.Join(errs...)
}

// addVIPs has the watcher look at a configuration's VIPs; the lock is held.
func (s *session) addVIPs(c *config.Config) {
	for _, i := range c.Instances {
		for _, v := range i.Addresses() {
			if !slices.Contains(s.vips, v.Prefix.Addr()) {
				s.vips = append(s.vips, v.Prefix.Addr())
			}
		}
	}
}

func (h *host) confPath() string { return filepath.Join(h.s.p.Dir, h.name+".conf") }

// usualExit is what a script returns until the scenario says otherwise. A "primary" script passes only on the first
// director that has it.
func (h *host) usualExit(script string) int {
	marks := func(o *host) bool { return o.conf != nil && o.conf.MarksPrimary(script) }
	if marks(h) && h.s.hosts[slices.IndexFunc(h.s.hosts, marks)] != h {
		return 1
	}
	return 0
}

// makeScript writes a program that ends with what a file says.
func (h *host) makeScript(name string) (string, error) {
	state := filepath.Join(h.s.p.Dir, h.name+"-"+name+".exit")
	path := filepath.Join(h.s.p.Dir, h.name+"-"+name+".sh")
	if _, known := h.scripts[name]; known {
		return path, nil
	}
	h.scripts[name] = state
	return path, errors.Join(h.Write(state, fmt.Appendln(nil, h.usualExit(name)), 0o644),
		h.Write(path, []byte("#!/bin/sh\nread code <"+state+"\nexit $code\n"), 0o755))
}

// fileLine finds the path in a track_file block.
var fileLine = regexp.MustCompile(`(?s)(track_file\s+(\S+)\s*\{[^}]*?\bfile\s+)("[^"]*"|\S+)`)

// makeTrackFile creates the file of a track_file, unless it exists.
func (h *host) makeTrackFile(name string) (string, error) {
	if path, known := h.files[name]; known {
		return path, nil
	}
	path := filepath.Join(h.s.p.Dir, h.name+"-"+name+".number")
	h.files[name] = path
	return path, h.Write(path, []byte("0\n"), 0o644)
}

func (s *session) Track(c scenario.Track) error {
	h, err := s.host(c.Node)
	if err != nil {
		return err
	}
	if c.Count >= 0 {
		return scenario.Cannot("simulating vrrp_track_process needs --backend sim")
	}
	file, ok := h.files[c.Name]
	if !ok {
		return fmt.Errorf("%s has no track_file %s", h.name, c.Name)
	}
	return h.Write(file, fmt.Appendln(nil, c.Number), 0o644)
}
