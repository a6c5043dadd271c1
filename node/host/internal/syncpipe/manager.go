package syncpipe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"quorate/cluster/flows"
	"quorate/internal/base/fdlimit"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/ipvstable"
	"quorate/node/host/internal/syncdaemon"
	"quorate/node/host/internal/syncjournal"
	"quorate/node/host/netns"
	"quorate/node/host/supervisor"
)

// Config configures a Manager.
type Config struct {
	Log          *slog.Logger
	Conn         *supervisor.Conn // to the cluster worker
	Do           func(func())     // runs a function in the event loop
	SetCondition func(key string, c node.Condition)
	OpenIPVS     func(*slog.Logger) (ipvs.Backend, error)
	Namespace    string // of IPVS; empty: the current one
	Table        *ipvstable.Queue
	Shelf        *syncjournal.Shelf
}

// Manager runs the kernel's sync daemons on lo, and a pipe between them and the cluster worker. Its
// methods belong to the event loop.
type Manager struct {
	cfg     Config
	bg      context.Context
	holders func() string // names the processes that hold the daemons' ports
	daemons *syncdaemon.Manager

	want  node.ShareFlows
	runs  bool            // the daemons are running
	kept  bool            // they were running before this worker started
	host  *flows.Host     // nil until known
	ready bool            // the kernel has services
	pipe  *pipe           // nil: there is none
	off   string          // why there is no pipe
	left  bool            // the previous worker was syncing connections
	owed  bool            // off has not been sent yet
	ended <-chan struct{} // closed when the last pipe has ended

	undisturbed bool          // both daemons run as the previous worker left them
	opened      time.Duration // when the pipe was
	failures    int           // of pipes, since one last worked
}

// New returns an idle Manager. Its pipes end with ctx.
func New(ctx context.Context, cfg Config) *Manager {
	ended := make(chan struct{})
	close(ended)
	f := &Manager{cfg: cfg, bg: ctx, ended: ended, left: cfg.Table.Tuned("net.ipv4.vs.sync_threshold")}
	f.daemons = syncdaemon.New(syncdaemon.Config{Log: cfg.Log, Open: cfg.OpenIPVS, Local: true, Do: cfg.Do,
		Done: f.daemonsUpdated})
	f.holders = func() (who string) {
		_ = f.in(func() error { who = kernel.SyncHolders(); return nil })
		return who
	}
	return f
}

func (f *Manager) in(do func() error) error { return netns.Do(f.cfg.Namespace, do) }

// clean removes what a killed worker leaves in the kernel besides the daemons.
func (f *Manager) clean() {
	f.cfg.Table.Do(func(b ipvs.Backend) {
		if b == nil {
			return
		}
		if err := f.in(func() error { return kernel.RemoveSync(b) }); err != nil {
			f.cfg.Log.Warn("cannot remove the connection sync settings from the kernel", "error", err)
		}
	})
}

func (f *Manager) open(j *syncjournal.Journal) (kernelConns, error) {
	b, err := f.cfg.OpenIPVS(f.cfg.Log)
	if err != nil {
		return nil, err
	}
	counters, err := f.cfg.OpenIPVS(f.cfg.Log)
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	k := &syncConns{table: b, counters: counters, in: f.in}
	err = f.in(func() error {
		if j == nil {
			k.Sync, err = kernel.OpenSync()
		} else {
			k.Sync, j.Socket, err = kernel.OpenSyncWith(j.Socket, j.Receive)
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(err, b.Close(), counters.Close())
	}
	f.cfg.SetCondition("firewall rules for the IPVS sync daemons", unguarded(k.Unguarded))
	return k, nil
}

// unguarded is the condition that the firewall rules for the sync daemons could not be added. err may be nil.
func unguarded(err error) node.Condition {
	if err == nil {
		return node.Condition{}
	}
	why, _, _ := strings.Cut(err.Error(), "\n")
	const loadModule = `load the nftables kernel module (modprobe nf_tables), or add the iptables rule ` +
		`from docs/security.md, section "Other users of a director"`
	return node.Condition{Remark: true, Text: why, Todo: fdlimit.Remedy(err, loadModule)}
}

// Excludes returns a function that reports whether a connection's service has "flows off". The function may
// be called outside the event loop.
func (f *Manager) Excludes() func(ipvs.Conn) bool {
	known := f.want.Known
	return func(c ipvs.Conn) bool {
		e, ok := kernel.EntryOf(c)
		if !ok || known == nil {
			return false
		}
		_, off := known.Place(e)
		return off
	}
}

// Receive handles a message from the cluster worker.
func (f *Manager) Receive(m supervisor.Flows) {
	if f.pipe == nil {
		return
	}
	if m.Probe != nil { // the marker would pass although a changed sysctl keeps other reports back
		f.cfg.Table.Enforce(f.pipe.lostReports)
	}
	f.pipe.receive(m)
}

// syncConns implements kernelConns in the IPVS namespace.
type syncConns struct {
	*kernel.Sync
	table ipvs.Backend
	in    func(func() error) error

	reading  sync.Mutex
	counters ipvs.Backend // nil after Close
}

// Counters reads services with their counters.
func (k *syncConns) Counters(services []ipvs.Key) (ipvs.Table, error) {
	k.reading.Lock()
	defer k.reading.Unlock()
	if k.counters == nil || len(services) == 0 {
		return nil, nil
	}
	return k.counters.Entries(services)
}

// Close ends all reading and injecting.
func (k *syncConns) Close() error {
	err := k.Sync.Close()
	k.reading.Lock()
	defer k.reading.Unlock()
	err, k.counters = errors.Join(err, k.counters.Close()), nil
	return err
}

// Dump lists the kernel's existing connections.
func (k *syncConns) Dump(ctx context.Context, take func([]byte, int)) error {
	return k.in(func() error { return kernel.Dump(ctx, take) })
}

// Kick is the last user of the table, and closes it.
func (k *syncConns) Kick(ctx context.Context) error {
	return errors.Join(k.Sync.Kick(ctx, k.table), k.table.Close())
}

// Share performs a node.ShareFlows action.
func (f *Manager) Share(a node.ShareFlows) {
	earlier := f.want.Known
	f.want = a
	if a.Off != "" {
		f.stop(a.Off)
		if f.left || f.daemons.Wanted() { // otherwise the kernel may not even have IPVS
			f.left = false
			f.daemons.Set(nil)
			f.clean()
		}
		return
	}
	if f.pipe != nil {
		f.pipe.known.Store(a.Known)
		if a.Known.Resumes(earlier) { // an owner has not sent its connections, and a backup has not taken them
			f.pipe.lostReports()
			f.pipe.send(supervisor.Flows{Programmed: &flows.Programmed{}})
		}
	}
	// The sysctls follow this action, and the master daemon reads sync_ports when it starts.
	go f.cfg.Do(func() { f.cfg.Table.Do(func(ipvs.Backend) { f.cfg.Do(f.startDaemons) }) })
}

func (f *Manager) startDaemons() {
	if f.want.Off == "" {
		master, backup := ipvs.LocalDaemons()
		f.daemons.Set([]ipvs.SyncDaemon{master, backup})
	}
}

// daemonsUpdated handles the result of starting or stopping the daemons.
func (f *Manager) daemonsUpdated(r syncdaemon.Result) {
	err := r.Err
	if err != nil && len(r.Want) == 0 {
		f.cfg.Log.Warn("cannot stop the kernel's sync daemons", "error", err)
	}
	if len(r.Want) == 0 || f.want.Off != "" {
		return
	}
	if err == nil && !f.runs {
		f.kept = r.Started < len(r.Want) // an upgrade may restart the master daemon with other settings
		f.undisturbed = true
	}
	f.undisturbed = f.undisturbed && r.Started == 0
	if p := f.pipe; p != nil {
		if r.Started > 0 {
			f.cfg.Log.Warn("restarted a sync daemon of the kernel, which another program had stopped")
			p.lostReports()
		}
		f.cfg.Table.Enforce(p.lostReports)
	}
	var held node.Condition
	if errors.Is(err, unix.EADDRINUSE) {
		if who := f.holders(); who != "" {
			err = fmt.Errorf("%w; the port is held by %s", err, who)
		}
		held = node.Condition{Text: "cannot start connection sync: " + err.Error(),
			Todo: "stop the process that uses the port; clusterd retries automatically"}
	}
	f.cfg.SetCondition("the kernel's sync daemons", held)
	if f.runs = err == nil; f.runs {
		f.start()
	} else {
		f.stop(err.Error())
	}
}

// start opens the pipe once the daemons run and the VIPs are known.
func (f *Manager) start() {
	if f.pipe != nil || !f.runs || f.host == nil {
		return
	}
	r := f.openJournal()
	c, err := f.open(r.journal)
	if err != nil {
		if r.journal != nil {
			_, _ = r.journal.Socket.Close(), r.journal.Close()
		}
		f.stop(err.Error())
		return
	}
	f.shelve(r)
	f.pipe, f.off, f.owed = newPipe(f.cfg.Conn, c), "", false
	f.pipe.resumption, f.pipe.heard.needed = r, r.Settled.Position
	f.opened = clock.Instant()
	f.pipe.known.Store(f.want.Known)
	f.pipe.setActive(f.host.Active)
	f.pipe.restart(f.greeting(true))
	f.pipe.run(f.bg, func(p *pipe, err error) { f.cfg.Do(func() { f.broke(p, err) }) })
	f.cfg.Log.Info("connection sync is on")
}

// greeting returns the messages that a flows.Relay needs first.
func (f *Manager) greeting(fresh bool) []supervisor.Flows {
	h := *f.host
	h.Fresh, h.Kept, h.HasConnections = fresh, fresh && f.kept, fresh && f.cfg.Table.HadConnections()
	list := []supervisor.Flows{{Host: &h}}
	if f.ready {
		list = append(list, supervisor.Flows{Programmed: &flows.Programmed{}})
	}
	return list
}

// stop closes the pipe and tells the cluster worker why.
func (f *Manager) stop(why string) {
	f.end()
	f.recovered()
	if f.off != why {
		f.off, f.owed = why, true
		f.cfg.Log.Info("connection sync is off", "because", why)
		f.Housekeep()
	}
}

func (f *Manager) end() {
	f.shelve(resumption{})
	if f.pipe != nil {
		// The pipe deletes its private service as it ends, and any deletion can make the kernel close the
		// connections of removed real servers. So it ends after the table changes that are queued.
		end := f.pipe.end
		f.cfg.Table.Do(func(ipvs.Backend) { end() })
		f.ended, f.pipe = f.pipe.ended, nil
	}
}

const failing = "connection sync with the kernel"

func cause(err error) string {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return "updates sent over lo do not reach the kernel's sync daemon"
	}
	return err.Error()
}

// recovered ends the condition of a failing pipe.
func (f *Manager) recovered() {
	if f.failures > 0 {
		f.failures = 0
		f.cfg.SetCondition(failing, node.Condition{})
	}
}

// broke handles a failed pipe. The next check of the daemons reopens it, so the cluster worker is not
// told.
func (f *Manager) broke(p *pipe, err error) {
	if f.pipe != p {
		return // it was closed on purpose
	}
	f.cfg.Log.Warn("connection sync is briefly interrupted", "error", err)
	if f.failures++; f.failures > 1 {
		f.cfg.SetCondition(failing, node.Condition{Kind: node.EventFlowsBehind, Text: "connection sync keeps failing: " + cause(err),
			Todo: fdlimit.Remedy(err, `check that the firewall accepts all traffic on lo, and that `+
				`"ipvsadm -L --daemon" lists two daemons`)})
	}
	f.kept = true
	f.end()
}

// Housekeep is called every second. It repeats why sync is off until the message gets through.
func (f *Manager) Housekeep() {
	if f.pipe != nil {
		f.pipe.housekeep()
		if f.pipe.injected.Load() || clock.Instant() > f.opened+time.Minute {
			f.recovered()
		}
	} else if f.owed {
		f.owed = f.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindFlows, Worker: "checker",
			Flows: &supervisor.Flows{Off: f.off}}) != nil
	}
	f.daemons.Housekeep()
}

// SetVIPs takes the VIPs of all instances, the active-active VIPs, and the set that this host has.
func (f *Manager) SetVIPs(moving, active []netip.Addr, here map[netip.Addr]bool) {
	h := flows.Host{Moving: moving, Active: active}
	for _, a := range moving {
		if here[a] && !slices.Contains(h.Here, a) {
			h.Here = append(h.Here, a)
		}
	}
	if f.host != nil && slices.Equal(f.host.Moving, h.Moving) && slices.Equal(f.host.Here, h.Here) &&
		slices.Equal(f.host.Active, h.Active) {
		return
	}
	if f.pipe != nil {
		f.pipe.setActive(active)
		f.pipe.moved()
		came := slices.DeleteFunc(slices.Clone(h.Here),
			func(a netip.Addr) bool { return slices.Contains(f.host.Here, a) })
		if len(came) > 0 {
			f.pipe.arrived(came)
		}
		if left := slices.DeleteFunc(slices.Clone(f.host.Here),
			func(a netip.Addr) bool { return slices.Contains(h.Here, a) }); len(left) > 0 {
			f.pipe.left(left)
		}
	}
	if f.host = &h; f.pipe != nil {
		f.pipe.send(supervisor.Flows{Host: &h})
	}
	f.start()
}

// Expired passes on that the kernel drops the connections of removed real servers.
func (f *Manager) Expired(a node.Expired) {
	if f.pipe != nil {
		f.pipe.send(supervisor.Flows{Expired: &flows.Expired{Destinations: a.Destinations}})
	}
}

// Programmed records that the kernel has the services and real servers.
func (f *Manager) Programmed(a node.Programmed) {
	if f.ready = true; f.pipe != nil {
		f.pipe.send(supervisor.Flows{Programmed: &flows.Programmed{VIPs: a.VIPs, Servers: a.Servers}})
	}
}

// Close waits until the pipe and the daemons are gone from the kernel.
func (f *Manager) Close() error {
	select {
	case <-f.ended:
	case <-time.After(syncdaemon.StopTimeout):
		return errors.New("IPVS is not responding, so the dummy service for connection sync (UDP " +
			"127.81.0.1) may be left in the IPVS table. That service carries no client traffic")
	}
	return f.daemons.Close()
}

// Greet brings a restarted cluster worker up to date.
func (f *Manager) Greet() {
	if f.pipe != nil {
		f.pipe.restart(f.greeting(false))
		return
	}
	f.owed = true // an empty reason means that more will follow
	f.Housekeep()
}
