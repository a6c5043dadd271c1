package sim

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"quorate/sim/scenario"
)

// Session carries out directives one after the other.
type Session struct {
	// Create opens the file that pcap writes to; nil makes pcap an error.
	Create func(name string) (io.Writer, error)
	// Record, if not nil, gets a capture of the whole run as pcapng.
	Record io.Writer
	// NewMachine is handed to New.
	NewMachine func() Machine
	// Programs are further directors that behave as another program does, see Options.
	Programs map[string]string
	// Seed, if not nil, replaces the one that the scenario names.
	Seed *uint64

	lang    scenario.Language
	w       *World
	mark    time.Duration // of the last fault verb; within= counts from here
	marked  int           // journal length then
	printed int           // journal events already shown
	// recording: the scenario itself has asked for a capture.
	recording bool
	faults    []Fault
	verdicts  []Verdict
	steps     []scenario.Step // played so far, without claims
	compared  []string        // results of expect never-worse
	// wantFrames, frames and framesLeft are RecordFrames'.
	wantFrames bool
	frames     []Moment
	framesLeft int
}

// World is what the session runs; nil before the verb world.
func (s *Session) World() *World { return s.w }

// Exec carries out one directive and returns what it prints, lines ending in newlines. An
// error says what was expected; the caller knows the file and line.
func (s *Session) Exec(line, input string) (string, error) {
	var held func(netip.Addr) []string
	if s.w != nil {
		held = s.w.check.Owners
	}
	step, err := s.lang.ReadNow(line, input, held)
	if err != nil {
		return "", err
	}
	if step.Fault && s.w != nil {
		s.setMark()
		s.faults = append(s.faults, Fault{At: s.w.Now(), Text: step.Text})
		s.w.noteFault(step)
	}
	out, err := step.Do(backend{s})
	if step.Fault && s.w != nil {
		s.w.watchDrains()
	}
	if step.Claim() && (err == nil || errors.Is(err, scenario.ErrExpect)) {
		said := out
		if err != nil {
			said = strings.TrimPrefix(err.Error(), scenario.ErrExpect.Error()+": ")
		}
		s.verdicts = append(s.verdicts, Verdict{At: s.w.Now(), Text: step.Text, OK: err == nil,
			Said: strings.TrimSuffix(said, "\n")})
	}
	var cannot *scenario.CannotError
	switch {
	case errors.Is(err, scenario.ErrExpect), errors.As(err, &cannot):
		return "", err
	case err != nil:
		return "", step.Wrong(err)
	}
	if !step.Claim() {
		s.steps = append(s.steps, step)
	}
	for _, p := range s.w.pcaps {
		if err := p.Flush(); err != nil {
			return "", fmt.Errorf("%s: cannot write the capture: %w", step.Verb, err)
		}
	}
	out = s.Fresh() + out
	if s.w.sched.Storm() != "" {
		return "", scenario.Failed("%s\n%s", s.w.sched.Storm(), strings.TrimSuffix(out, "\n"))
	}
	if out == "" {
		out = "ok\n"
	}
	return out, nil
}

// Mismatch is a directive whose output was not what the file expects.
type Mismatch struct {
	Directive scenario.Directive
	Got       string
}

// Play runs a scenario in a new session and returns the directives whose output differs. It stops
// at the first that cannot be carried out, or whose claim does not hold, with the error of
// [scenario.File.Wrong]. show, if not nil, is told the output of each as it comes.
func (s *Session) Play(f *scenario.File, show func(d scenario.Directive, out string)) ([]Mismatch, error) {
	var wrong []Mismatch
	for _, d := range f.Directives {
		out, err := s.Exec(d.Text, d.Input)
		if err != nil {
			return wrong, f.Wrong(d, err)
		}
		if show != nil {
			show(d, out)
		}
		if out != d.Expected {
			wrong = append(wrong, Mismatch{Directive: d, Got: out})
		}
	}
	return wrong, nil
}

// setMark starts a new count for within=, outage and advert gaps.
func (s *Session) setMark() {
	s.mark, s.marked = s.w.Now(), len(s.w.Journal())
	s.w.net.Disturbed = s.w.Now()
	for _, h := range s.w.hosts {
		for i := range h.d.adverts {
			h.d.adverts[i].maxGap = 0
		}
		for _, l := range h.loads {
			l.longest, l.lostSince, l.reasons, l.marked = 0, 0, nil, s.w.Now()
			l.opened = l.connected()
		}
	}
}

// Fresh prints what happened since the last directive. Call it after one that failed.
func (s *Session) Fresh() string {
	if s.w == nil {
		return ""
	}
	events := s.w.Journal()[s.printed:]
	s.printed += len(events)
	return formatEvents(events)
}

func formatEvents(events []Event) string {
	var b strings.Builder
	for _, e := range events {
		if e.Shown() {
			b.WriteString(e.String() + "\n")
		}
	}
	return b.String()
}

func (s *Session) host(name string) (*Host, error) {
	if h := s.w.Host(name); h != nil {
		return h, nil
	}
	return nil, scenario.NoHost(name, s.names())
}

func (s *Session) hosts(names []string) ([]*Host, error) {
	hosts := make([]*Host, len(names))
	for i, name := range names {
		var err error
		if hosts[i], err = s.host(name); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

func (s *Session) names() (names []string) {
	for _, h := range s.w.hosts {
		names = append(names, h.Name)
	}
	return names
}
