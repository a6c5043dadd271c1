package loop

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime/debug"
	"time"

	"quorate/config"
	"quorate/internal/base/ownaddr"
	"quorate/node"
	"quorate/node/host/frame"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// Current returns the running configuration, or nil before the first one.
func (l *Loop) Current() *config.Config { return l.current }

// Begin applies the initial configuration. Without a usable one, a cluster member waits for the next
// generation and a standalone worker fails.
func (l *Loop) Begin() error {
	cfg, gen, err := l.cfg.Load()
	if cfg != nil {
		l.namespace, l.ipvsNamespace = cfg.Global.NetNamespace.V, cfg.Global.NetNamespaceIPVS
		if err != nil {
			l.report.Event(node.Entry{Event: node.EventConfigFailed, Detail: err.Error(), Warn: true})
		}
		l.use(node.Configure{Config: cfg, Generation: gen})
		return nil
	}
	if err == nil {
		err = errors.New("no configuration")
	}
	if !l.cfg.Clustered() {
		return fmt.Errorf("configuration: %w", err)
	}
	if errors.Is(err, generations.ErrNone) {
		l.cfg.Log.Info("this director is waiting for its first configuration")
	} else {
		l.failed(0, err)
	}
	l.use(node.Configure{Config: &config.Config{}, None: true})
	return nil
}

func (l *Loop) use(c node.Configure) {
	cfg, gen := c.Config, c.Generation
	l.report.DropOutdated(cfg)
	l.report.SetSkipped(cfg.Skipped())
	vips := *frame.VirtualAddresses(cfg)
	ownaddr.SetVIPs(func(a netip.Addr) bool { return vips[a] }) // for mail
	l.handler.Configure(cfg)
	l.current, l.generation = cfg, gen
	l.Step(c)
	l.dirty = true
	if !c.None {
		l.applied(supervisor.Message{Generation: gen})
	}
	l.releaseAt = time.Now().Add(releaseDelay)
}

// apply switches to a configuration from the loader, or reports why the old one stays.
func (l *Loop) apply(got loaded) {
	if got.err == nil && got.cfg != nil {
		got.err = l.checkNamespace(got.cfg)
	}
	if got.err == nil && got.cfg != nil {
		got.err = l.handler.Validate(l.current, got.cfg)
	}
	switch {
	case got.cfg == nil || got.err != nil && !got.usable:
		l.failed(got.gen, got.err)
		l.releaseAt = time.Now().Add(releaseDelay)
		return
	case got.err != nil:
		l.report.Event(node.Entry{Event: node.EventConfigFailed, Detail: got.err.Error(), Warn: true})
	}
	l.use(node.Configure{Config: got.cfg, Generation: got.gen, Reload: got.reload})
}

// checkNamespace rejects a change of network namespace at a reload, as keepalived does.
func (l *Loop) checkNamespace(next *config.Config) error {
	g := &next.Global
	if l.cfg.Forced || g.NetNamespace.V == l.namespace &&
		(!l.cfg.OwnsIPVS || g.NetNamespaceIPVS == l.ipvsNamespace) {
		return nil
	}
	return errors.New("net_namespace and net_namespace_ipvs cannot change while clusterd runs: " +
		"restart clusterd on this director to apply the change")
}

// ExpectGarbage announces work that allocates a lot. A resting worker releases the memory afterwards, because
// the runtime cannot release locked pages.
func (l *Loop) ExpectGarbage() {
	if l.resting() {
		l.releaseAt = time.Now().Add(releaseDelay)
	}
}

// releaseMemory returns the garbage of parsing a configuration, about twice the size of the result,
// to the OS. It is delayed because applying the configuration also allocates.
func (l *Loop) releaseMemory() {
	if l.releaseAt.IsZero() || time.Now().Before(l.releaseAt) {
		return
	}
	l.releaseAt = time.Time{}
	if l.cfg.GCPercent != 0 {
		debug.SetGCPercent(l.cfg.GCPercent)
	}
	if l.cfg.FreeMemory != nil {
		go l.cfg.FreeMemory()
	} else if l.sched.used.RTPriority.V == 0 { // a real-time thread must not wait for the collector
		go freeMemory()
	}
}

func (l *Loop) failed(gen int64, err error) {
	l.report.Event(node.Entry{Event: node.EventConfigFailed, Detail: err.Error(), Warn: true})
	l.applied(supervisor.Message{Generation: gen, Error: err.Error()})
}

// applied acknowledges a KindApply. If the queue is full, housekeeping resends it.
func (l *Loop) applied(m supervisor.Message) {
	if l.loadError = m.Error; !l.observed {
		return
	}
	m.Kind, m.Worker, m.PID = supervisor.KindApplied, l.cfg.Name, os.Getpid()
	if len(m.Error) > 8<<10 {
		m.Error = m.Error[:8<<10] + " …"
	}
	l.unsentAck = &m
	l.resendAck()
}

func (l *Loop) resendAck() {
	if l.unsentAck != nil && !errors.Is(l.cfg.Conn.Send(*l.unsentAck), supervisor.ErrFull) {
		l.unsentAck = nil
	}
}
