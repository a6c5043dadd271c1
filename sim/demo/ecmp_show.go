package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorate/sim/netns"
)

const ecmpConns = 1000

var ecmpService = Service{netip.MustParseAddr("198.51.100.10"), DR}

// showECMP runs the active-active demo and removes its lab.
func showECMP(ctx context.Context, o Options, level Level, why string) (err error) {
	out := o.Out
	if o.JSON {
		o.Out = io.Discard
	}
	intro := &session{Options: o, began: time.Now()}
	intro.say("demo", "starting an isolated lab; your network is not affected")
	l, err := NewECMPLab(ctx, o, len(directors), ecmpService)
	if err != nil {
		return intro.failure(ctx, err)
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	l.s.say("lab", "%s", names(l.s.lab.Hosts()))
	r := &ecmpReport{Level: level, LevelReason: why, Router: o.Router, VIP: ecmpService.VIP, Fault: o.Fault,
		Logs: o.Keep, Capture: filepath.Join(o.Keep, captureFile)}
	if err := l.play(ctx, r); err != nil {
		return l.s.failure(ctx, err)
	}
	return r.write(out, o.JSON)
}

// play starts the cluster, opens the connections and injects the fault.
func (l *ECMPLab) play(ctx context.Context, r *ecmpReport) error {
	all := l.Directors()
	if err := l.Form(ctx); err != nil {
		return err
	}
	if err := l.Push(ctx, l.Config()); err != nil {
		return err
	}
	if err := l.WaitReady(ctx); err != nil {
		return err
	}
	if err := l.WaitRoutes(ctx, all...); err != nil {
		return err
	}
	l.s.say("router", "%s routes %s to %s", r.Router, r.VIP, strings.Join(all, " "))
	conns, err := l.Open(ctx, ecmpConns)
	if err != nil {
		return err
	}
	defer conns.Close()
	if err := l.WaitSynced(ctx, conns, all...); err != nil {
		return err
	}
	l.s.say("sync", "%d connections are open and synced to every director", len(conns))
	stop, err := l.s.lab.CaptureFile(r.Capture)
	if err != nil {
		return err
	}
	return errors.Join(l.failOver(ctx, conns, r), stop())
}

// failOver takes the first director out, and measures the traffic before and after.
func (l *ECMPLab) failOver(ctx context.Context, conns Conns, r *ecmpReport) error {
	all := l.Directors()
	r.Failed, r.Connections = all[0], len(conns)
	before, err := l.Counters(ctx)
	if err != nil {
		return err
	}
	stop := conns.Talk(ctx)
	defer stop()
	hit := time.Now()
	if err := l.Inject(r.Failed, r.Fault); err != nil {
		return err
	}
	if err := l.WaitRoutes(ctx, all[1:]...); err != nil {
		return err
	}
	r.RerouteSeconds = time.Since(hit).Round(time.Millisecond).Seconds()
	l.s.say("router", "%s routes %s to %s", r.Router, r.VIP, strings.Join(all[1:], " "))
	stop()
	rerouted, err := l.Counters(ctx)
	if err != nil {
		return err
	}
	broken, why := conns.Ask()
	after, err := l.Counters(ctx)
	for _, d := range all {
		r.Directors = append(r.Directors, directorShare{Name: d, Before: share{Packets: before[d].PacketsIn},
			After: share{Packets: after[d].PacketsIn - rerouted[d].PacketsIn}})
	}
	r.conclude(broken, why)
	return err
}

// shellECMP opens a shell in a lab whose router is waiting for the directors.
func shellECMP(ctx context.Context, o Options, level Level) error {
	o.Keep = netns.Scratch
	l, err := NewECMPLab(ctx, o, len(directors), ecmpService)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	err = errors.Join(os.MkdirAll(home, 0o755), os.WriteFile(filepath.Join(home, ecmpFile), []byte(l.Config()), 0o644))
	if err != nil {
		return err
	}
	// vtysh and birdc look for their sockets in the router's own /run.
	if _, err := l.Host(routerName).Command(ctx, "ln", "-s", routerDir, "/run/"+o.Router).Output(); err != nil {
		return err
	}
	l.s.level = level
	return l.s.interact(ctx, fmt.Sprintf(`Isolated machines: %s.
The router (%s, %s, AS %d) accepts BGP and BFD from AS %d.
The real servers, 192.168.2.221 to .225, serve %s by DR.
This shell is on d1. Type d2 for a shell on d2, "d2 COMMAND" to run one command
there, or exit to leave.

  clusterctl init --name d1 --address 192.168.2.210 --uses 2
  systemctl start clusterd
  d2 clusterctl join --name d2 --address 192.168.2.211
  d2 systemctl start clusterd
  d3 clusterctl join --name d3 --address 192.168.2.212
  d3 systemctl start clusterd
  clusterctl push %s && clusterctl wait --for=healthy; clusterctl status
  router ip route
  client curl -s %s

`, names(l.s.lab.Hosts()), o.Router, routerAddr, routerAS, directorAS, ecmpService, ecmpFile, ecmpService.VIP))
}
