package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"quorate/api/health"
	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/internal/rules/stranded"
)

// drainOn is added to the example without LVS.
const drainOn = "\ncluster {\n    drain_connections 60\n}\n"

const (
	// The downloads end one after the other. clusterctl drain prints its count at most every 3 s.
	downloads        = 8
	shortestDownload = 2 * time.Second
	downloadStep     = 500 * time.Millisecond
	// watchOff is how long the drained director stays off.
	watchOff = time.Second
)

// showsMaintenance reports whether the demo begins with a drain. drain_connections is for programs on the
// directors, which only level vip has.
func (s *session) showsMaintenance() bool { return s.level == VIP && s.Fault == Power && !s.shell }

// maintain reboots the owner as the manual says, while clients use it, and gives the VIP back to it.
func (s *session) maintain(ctx context.Context, owner, next string) (*maintenance, error) {
	m := &maintenance{from: owner}
	obstacle, err := s.waitPathTested(ctx, owner, next)
	if err != nil {
		return nil, err
	}
	if obstacle != "" {
		m.skipped = explainSkip(obstacle, owner, next)
		s.say("drain", "not shown: %s", m.skipped)
		return m, nil
	}
	var lengths []time.Duration
	for k := range time.Duration(downloads) {
		lengths = append(lengths, shortestDownload+k*downloadStep)
	}
	via := &http.Transport{DialContext: s.client.Host.DialContext}
	waitDownloads, err := startDownloads(ctx, via, netip.AddrPortFrom(vip, downloadPort), lengths)
	if err != nil {
		return nil, err
	}
	load := s.client.Load(ctx, interval)
	defer load.Stop()
	s.say("clients", "%d slow downloads from %s have begun, and %d new connections/s", downloads, owner, rate)

	began := time.Now()
	if err := s.operate(ctx, next, "drain", owner); err != nil {
		return nil, err
	}
	s.say("clients", "new connections during the drain were served by %s",
		servedBy(lab.Summarize(load.Since(began), interval)))
	s.say("reboot", "%s is powered off", owner)
	if err := lab.CutPower(s.lab.Host(owner)); err != nil {
		return nil, err
	}
	if err := poll.Sleep(ctx, watchOff); err != nil {
		return nil, err
	}
	m.downloads = waitDownloads() // before the director returns, which could save one
	if err := s.powerOn(ctx, owner); err != nil {
		return nil, err
	}
	if _, err := s.waitPathTested(ctx, next, owner); err != nil {
		return nil, err
	}
	m.undrained = s.clock()
	if err := s.operate(ctx, next, "undrain", owner); err != nil {
		return nil, err
	}
	if _, _, err := s.waitBest(ctx); err != nil {
		return nil, err
	}
	m.requests = load.Stop()
	s.say("clients", "%s", m.count())
	return m, ctx.Err()
}

// waitPathTested returns why next could not pass packets on to the owner, or "".
func (s *session) waitPathTested(ctx context.Context, owner, next string) (stranded.Cause, error) {
	var obstacle stranded.Cause
	err := poll.Until(ctx, shareLimit, owner+" to test the path from "+next, func() error {
		out, err := s.director(owner).Ctl(ctx, "status", "-o", "json") // a bad verdict is an error too
		var st health.Status
		if bad := json.Unmarshal([]byte(out), &st); bad != nil {
			return errors.Join(err, bad)
		}
		if obstacle = obstacleOf(st, owner, next); obstacle == stranded.Untested {
			return errors.New(obstacle.Explain(owner, next))
		}
		return nil
	})
	return obstacle, err
}

func obstacleOf(st health.Status, owner, next string) stranded.Cause {
	for _, n := range st.Nodes {
		if n.Name != owner || len(n.Drains) == 0 {
			continue
		}
		for _, p := range n.Drains[0].Paths { // the example has one instance
			if p.Node == next {
				return p.Obstacle
			}
		}
	}
	return stranded.Untested
}

// explainSkip does not refer to clusterctl status, because the lab is gone when the user reads it.
func explainSkip(obstacle stranded.Cause, owner, next string) string {
	const refusal = "this kernel refuses the nftables rules of drain_connections; "
	switch obstacle {
	case stranded.NoForwarding:
		return refusal + logFile(next) + " has the error"
	case stranded.NotSilent:
		return refusal + logFile(owner) + " has the error"
	}
	return fmt.Sprintf("%s cannot pass packets on to %s in this lab (%s)", next, owner, obstacle)
}

// operate runs clusterctl VERB DIRECTOR on a host, and shows its output as it arrives.
func (s *session) operate(ctx context.Context, host, verb, director string) error {
	args := []string{verb, director, "--yes"}
	s.say(verb, "%s: clusterctl %s", host, strings.Join(args, " "))
	quote := func(line string) { s.say("", "| %s", line) }
	_, err := s.director(host).CtlTo(ctx, &lineWriter{take: quote}, &lineWriter{take: quote}, args...)
	return err
}

// powerOn starts a director after lab.CutPower, and waits until it is back in the cluster.
func (s *session) powerOn(ctx context.Context, name string) error {
	d := s.director(name)
	if err := errors.Join(d.ForgetBoot(), os.RemoveAll(d.RunDir), s.lab.Host(name).Link(true)); err != nil {
		return err
	}
	s.say("reboot", "%s is powered on", name)
	if err := d.Start(ctx); err != nil {
		return err
	}
	return d.WaitMembers(ctx, s.directors...)
}

// lineWriter passes on each complete line that is not empty.
type lineWriter struct {
	take func(line string)
	rest []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	w.rest = append(w.rest, p...)
	end := bytes.LastIndexByte(w.rest, '\n') + 1
	for line := range strings.FieldsFuncSeq(string(w.rest[:end]), func(r rune) bool { return r == '\n' }) {
		w.take(line)
	}
	w.rest = w.rest[end:]
	return len(p), nil
}
