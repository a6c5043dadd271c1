package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"quorate/cluster/flows"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// sharedFlows has this host's connections shared with the other directors when the machine says so.
// It runs the kernel's sync daemons on lo, and a flowPipe between them and the cluster worker. All
// is the event loop's.
type sharedFlows struct {
	log     *slog.Logger
	bg      context.Context
	conn    *supervisor.Conn
	open    func() (kernelConns, error)
	post    func(any)
	wrong   func(key string, c node.Condition)
	holders func() string // of the daemons' ports
	daemons *syncDaemons

	want  node.ShareFlows
	runs  bool            // the daemons do
	kept  bool            // they ran before this worker
	host  *flows.Host     // nil: it is not known yet
	ready bool            // the kernel has services
	pipe  *flowPipe       // nil: there is none
	off   string          // why, for the cluster worker
	left  bool            // a worker before this one shared connections
	clean func()          // removes what a killed one leaves behind, besides the daemons
	owed  bool            // it has not been told
	ended <-chan struct{} // closed when the last pipe has
}

// pipeBroke ends a pipe.
type pipeBroke struct {
	pipe *flowPipe
	err  error
}

func newSharedFlows(s *services) *sharedFlows {
	ended := make(chan struct{})
	close(ended)
	f := &sharedFlows{log: s.log, bg: s.bg, conn: s.conn, post: s.post, wrong: s.reporter.wrong, ended: ended}
	f.daemons = &syncDaemons{log: s.log, open: openIPVS(s.cfg.OpenIPVS), post: s.post, local: true}
	f.left = s.tuning.holds("net.ipv4.vs.sync_threshold")
	in := s.tuning.in
	f.holders = func() (who string) {
		_ = in(func() error { who = kernel.SyncHolders(); return nil })
		return who
	}
	f.clean = func() {
		s.table.put(tableJob{look: func(b ipvs.Backend) {
			if b == nil {
				return
			}
			if err := in(func() error { return kernel.RemoveSync(b) }); err != nil {
				s.log.Warn("cannot remove the connection sync settings from the kernel", "error", err)
			}
		}})
	}
	f.open = func() (kernelConns, error) {
		b, err := openIPVS(s.cfg.OpenIPVS)(s.log)
		if err != nil {
			return nil, err
		}
		k := &syncConns{table: b, in: in}
		err = in(func() error {
			k.Sync, err = kernel.OpenSync()
			return err
		})
		if err != nil {
			return nil, errors.Join(err, b.Close())
		}
		var open node.Condition
		if k.Unguarded != nil {
			why, _, _ := strings.Cut(k.Unguarded.Error(), "\n")
			open = node.Condition{Remark: true, Text: why,
				Todo: "load the nftables kernel module (modprobe nf_tables), or see \"Other users of a " +
					"director\" in docs/security.md"}
		}
		f.wrong("protection of the kernel's sync daemons", open)
		return k, nil
	}
	return f
}

// syncConns is the kernel.
type syncConns struct {
	*kernel.Sync
	table ipvs.Backend
	in    func(func() error) error
}

// Dump tells of the connections that the kernel has already.
func (k *syncConns) Dump(ctx context.Context, take func([]byte, int)) error {
	return k.in(func() error { return kernel.Dump(ctx, take) })
}

// Arrived has the kernel reset no connections of addresses that have just come.
func (k *syncConns) Arrived(vips []netip.Addr) error {
	return k.in(func() error { return kernel.Arrived(vips) })
}

// Kick ends last, and needs the table until then.
func (k *syncConns) Kick(ctx context.Context) error {
	return errors.Join(k.Sync.Kick(ctx, k.table), k.table.Close())
}

// share carries out the machine's decision.
func (f *sharedFlows) share(a node.ShareFlows) {
	f.want = a
	if a.Off != "" {
		f.stop(a.Off)
		if f.left || len(f.daemons.want) > 0 { // else the kernel may not even have IPVS
			f.left = false
			f.daemons.set(nil)
			f.clean()
		}
		return
	}
	if f.pipe != nil {
		f.pipe.known.Store(a.Known)
	}
	master, backup := ipvs.LocalDaemons()
	f.daemons.set([]ipvs.SyncDaemon{master, backup})
}

// ran takes the kernel's answer about its daemons.
func (f *sharedFlows) ran(r syncDaemonsRan) {
	err := f.daemons.ran(r)
	if err != nil && len(r.want) == 0 {
		f.log.Warn("cannot stop the kernel's sync daemons", "error", err)
	}
	if len(r.want) == 0 || f.want.Off != "" {
		return
	}
	if err == nil && !f.runs {
		f.kept = r.started == 0
	}
	var held node.Condition
	if errors.Is(err, unix.EADDRINUSE) {
		if who := f.holders(); who != "" {
			err = fmt.Errorf("%w: held by %s", err, who)
		}
		held = node.Condition{Text: "connection sync is not running: " + err.Error(),
			Todo: "stop that process; clusterd retries automatically"}
	}
	f.wrong("the kernel's sync daemons", held)
	if f.runs = err == nil; f.runs {
		f.start()
	} else {
		f.stop(err.Error())
	}
}

// start opens the pipe as soon as all is known that belongs to it.
func (f *sharedFlows) start() {
	if f.pipe != nil || !f.runs || f.host == nil {
		return
	}
	c, err := f.open()
	if err != nil {
		f.stop(err.Error())
		return
	}
	f.pipe, f.off, f.owed = newFlowPipe(f.conn, c), "", false
	f.pipe.known.Store(f.want.Known)
	f.pipe.again(f.greeting(true))
	f.pipe.run(f.bg, !f.kept, func(p *flowPipe, err error) { f.post(pipeBroke{p, err}) })
	f.log.Info("connection sync is on")
}

// greeting is what a Relay has to know first.
func (f *sharedFlows) greeting(fresh bool) []supervisor.Flows {
	h := *f.host
	h.Fresh, h.Kept = fresh, fresh && f.kept
	list := []supervisor.Flows{{Host: &h}}
	if f.ready {
		list = append(list, supervisor.Flows{Programmed: &flows.Programmed{}})
	}
	return list
}

// stop ends the pipe, and tells the cluster worker why there is none.
func (f *sharedFlows) stop(why string) {
	f.end()
	if f.off != why {
		f.off, f.owed = why, true
		f.log.Info("connection sync is off", "because", why)
		f.settle()
	}
}

func (f *sharedFlows) end() {
	if f.pipe != nil {
		f.pipe.end()
		f.ended, f.pipe = f.pipe.ended, nil
	}
}

// broke takes the end of a pipe. It is opened again when the daemons have been looked at. Until
// then the cluster worker need not know.
func (f *sharedFlows) broke(b pipeBroke) {
	if f.pipe != b.pipe {
		return // its end was wanted
	}
	f.log.Warn("connection sync is briefly interrupted", "error", b.err)
	f.kept = true
	f.end()
}

// settle says why nothing is shared until that has got through. It is called every second.
func (f *sharedFlows) settle() {
	if f.pipe != nil {
		f.pipe.every()
	} else if f.owed {
		f.owed = f.conn.Send(supervisor.Message{Kind: supervisor.KindFlows, Worker: "checker",
			Flows: &supervisor.Flows{Off: f.off}}) != nil
	}
	f.daemons.check()
}

// moved takes which floating addresses there are, and which of them this host has.
func (f *sharedFlows) moved(moving []netip.Addr, here floating) {
	h := flows.Host{Moving: moving}
	for _, a := range moving {
		if here[a] && !slices.Contains(h.Here, a) {
			h.Here = append(h.Here, a)
		}
	}
	if f.host != nil && slices.Equal(f.host.Moving, h.Moving) && slices.Equal(f.host.Here, h.Here) {
		return
	}
	if f.pipe != nil {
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
		f.pipe.tell(supervisor.Flows{Host: &h})
	}
	f.start()
}

// programmed says that the kernel has services and real servers.
func (f *sharedFlows) programmed(a node.Programmed) {
	if f.ready = true; f.pipe != nil {
		f.pipe.tell(supervisor.Flows{Programmed: &flows.Programmed{VIPs: a.VIPs}})
	}
}

// close waits until the kernel has nothing of ours any more.
func (f *sharedFlows) close() error {
	select {
	case <-f.ended:
	case <-time.After(syncStop):
		return errors.New("IPVS is not responding, so the internal connection sync service (UDP, on " +
			"127.81.0.1) may remain in the kernel")
	}
	return f.daemons.close()
}

// again tells a cluster worker that has just started.
func (f *sharedFlows) again() {
	if f.pipe != nil {
		f.pipe.again(f.greeting(false))
		return
	}
	f.owed = true // if there is no reason yet, more will follow
	f.settle()
}
