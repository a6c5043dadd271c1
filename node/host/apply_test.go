package host

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/config"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/supervisor"
)

// peer is the cluster worker's end of a connection.
type peer struct {
	t   *testing.T
	c   *supervisor.Conn
	asm supervisor.Assembler
	log *hosttest.LogBuffer
}

// wait reads until a message is wanted; statuses are assembled on the way.
func (p *peer) wait(what string, want func(supervisor.Message, *supervisor.Status) bool) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
	defer cancel()
	for {
		m, err := p.c.Recv(ctx)
		if err != nil {
			p.t.Fatalf("waiting for %s: %v\n%s", what, err, p.log)
		}
		var whole *supervisor.Status
		if m.Kind == supervisor.KindStatus {
			if s, ok := p.asm.Add(m); ok {
				whole = &s
			}
		}
		if want(m, whole) {
			return
		}
	}
}

func (p *peer) applied(generation int64, text string) {
	p.t.Helper()
	p.wait(fmt.Sprintf("applied %d %q", generation, text),
		func(m supervisor.Message, _ *supervisor.Status) bool {
			if m.Kind != supervisor.KindApplied {
				return false
			}
			if m.Generation != generation || !strings.Contains(m.Error, text) ||
				(m.Error == "") != (text == "") {
				p.t.Fatalf("answer %+v, want generation %d and %q", m, generation, text)
			}
			return true
		})
}

// A director in a cluster: it starts with nothing, runs what it is told, refuses what cannot run
// and keeps the old, and tells all of it to a cluster worker that may come and go.
func TestApply(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, _ := hosttest.Cable(t)
	mine, theirs := workertest.Pair(t)
	gens := &generations.Dir{Path: filepath.Join(t.TempDir(), "generations")}
	log := &hosttest.LogBuffer{}
	p := &peer{t: t, c: theirs, log: log}
	// meant for a predecessor
	hosttest.Must(t, theirs.Send(supervisor.Message{Kind: supervisor.KindApply, Generation: 99}))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() {
		result <- RunVRRP(ctx, VRRPConfig{Node: "lb1", Conn: mine, Generations: gens, Logger: log.Logger(),
			Load: func() (*config.Config, int64, error) {
				g, err := gens.Active()
				if err != nil && g.Number == 0 {
					return nil, 0, err
				}
				c, perr := (*generations.Dir)(nil).Parser(config.Options{ConfigID: "lb1"})(g)
				return c, g.Number, errors.Join(err, perr)
			}})
	}()
	p.wait("hello", func(m supervisor.Message, _ *supervisor.Status) bool {
		return m.Kind == supervisor.KindHello && m.Worker == "vrrp" && m.PID > 0
	})

	apply := func(n int64, text string) {
		t.Helper()
		hosttest.Must(t, gens.Save(workertest.Generation(n, text)))
		hosttest.Must(t, gens.SetActive(n))
		hosttest.Must(t, theirs.Send(supervisor.Message{Kind: supervisor.KindApply, Generation: n}))
	}
	hosttest.Must(t, theirs.Send(supervisor.Message{Kind: supervisor.KindApply, Generation: 1}))
	p.applied(1, "generation 1: open")
	apply(2, fmt.Sprintf(workertest.InstanceConf, "v0", 100))
	p.applied(2, "")
	p.wait("MASTER", func(m supervisor.Message, s *supervisor.Status) bool {
		return s != nil && s.Generation == 2 && len(s.Instances) == 1 && s.Instances[0].State == "MASTER" &&
			time.Since(s.Instances[0].Since) < time.Minute && s.Instances[0].Master.String() == "10.9.0.1"
	})
	hosttest.Eventually(t, 5*time.Second, func() bool { return hosttest.HasAddress(t, v0, "10.9.0.100") }, log.String)
	apply(3, "vrrp_instance VI_1 {\n    virtual_router_idd 51\n}\n")
	p.applied(3, "keepalived.conf:2")
	apply(4, fmt.Sprintf(workertest.InstanceConf, "eth9", 101))
	p.applied(4, `this host has no interface "eth9"`)
	if !hosttest.HasAddress(t, v0, "10.9.0.100") {
		t.Error("a refused generation cost the address")
	}
	apply(5, fmt.Sprintf(workertest.InstanceConf, "v0", 105))
	p.applied(5, "")
	hosttest.Eventually(t, 5*time.Second, func() bool {
		return hosttest.HasAddress(t, v0, "10.9.0.105") && !hosttest.HasAddress(t, v0, "10.9.0.100")
	}, log.String)

	// A late message about a generation that is active no more runs the active one.
	hosttest.Must(t, theirs.Send(supervisor.Message{Kind: supervisor.KindApply, Generation: 2}))
	p.applied(5, "")

	// The cluster worker is started anew and hears at once what runs here.
	hosttest.Must(t, theirs.Send(supervisor.Message{Kind: supervisor.KindHello, Worker: "cluster"}))
	p.applied(5, "")
	p.wait("status", func(m supervisor.Message, s *supervisor.Status) bool {
		return s != nil && s.Generation == 5
	})

	// Interface gone: the reason arrives, the worker lives.
	hosttest.Must(t, netlink.LinkDel(v0))
	p.wait("FAULT", func(m supervisor.Message, _ *supervisor.Status) bool {
		return m.Kind == supervisor.KindEntry && m.Entry.Event == "vrrp.fault" &&
			strings.Contains(m.Entry.Detail,
				"does not exist") && m.Entry.Node == "lb1"
	})
	v0, _ = hosttest.Cable(t)
	p.wait("MASTER again", func(m supervisor.Message, _ *supervisor.Status) bool {
		return m.Kind == supervisor.KindEntry && m.Entry.Event == "vrrp.master"
	})
	hosttest.Eventually(t, 5*time.Second, func() bool { return hosttest.HasAddress(t, v0, "10.9.0.105") },
		log.String)

	// The cluster worker is dead and its queue full: that must cost nothing.
	for !errors.Is(mine.Send(supervisor.Message{Kind: supervisor.KindEntry,
		Error: strings.Repeat("x", 60000)}),
		supervisor.ErrFull) {
		continue
	}
	cancel()
	if err := <-result; err != nil {
		t.Error(err)
	}
	if hosttest.HasAddress(t, v0, "10.9.0.105") {
		t.Errorf("stopped with the address\n%s", log)
	}
}

func TestRunVRRPStandalone(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	wire := hosttest.OpenTap(t, v1)
	bad := errors.New("keepalived.conf:3: unknown keyword")
	err := RunVRRP(t.Context(),
		VRRPConfig{Load: func() (*config.Config, int64, error) { return nil, 0, bad }})
	if !errors.Is(err, bad) {
		t.Fatalf("no configuration and nobody to give one: %v", err)
	}
	texts := make(chan string, 3)
	load := func() (*config.Config, int64, error) {
		text := <-texts
		if text == "" {
			return nil, 0, bad
		}
		c, err := (*generations.Dir)(nil).Parser(config.Options{ConfigID: "lb1"})(workertest.Generation(1, text))
		return c, 0, err
	}
	reload := make(chan struct{})
	log := &hosttest.LogBuffer{}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	texts <- fmt.Sprintf(workertest.InstanceConf, "v0", 100)
	go func() {
		result <- RunVRRP(ctx, VRRPConfig{Node: "lb1", Load: load, Logger: log.Logger(), Reload: reload})
	}()
	hosttest.Eventually(t, 10*time.Second, func() bool { return hosttest.HasAddress(t, v0, "10.9.0.100") },
		log.String)
	// A reload that hangs on a disk delays no advert.
	reload <- struct{}{}
	for range 10 {
		wire.Next(0x0800, func(f []byte) bool { return len(f) > 34 && f[23] == 112 })
	}
	texts <- ""
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(log.String(), "config.failed: keepalived.conf:3")
	}, log.String)
	reload <- struct{}{}
	texts <- fmt.Sprintf(workertest.InstanceConf, "v0", 101)
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return hosttest.HasAddress(t, v0, "10.9.0.101") && !hosttest.HasAddress(t, v0, "10.9.0.100")
	}, log.String)
	cancel()
	if err := <-result; err != nil {
		t.Error(err)
	}
	// priority 0 said
	wire.Next(0x0800, func(f []byte) bool { return len(f) > 36 && f[23] == 112 && f[36] == 0 })
}
