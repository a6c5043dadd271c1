package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorate/ipvs"
	"quorate/node/netstate"
	"quorate/sim/internal/sched"
	"quorate/sim/scenario"
)

// Show prints what there is.
func (b backend) Show(c scenario.Show) (string, error) {
	if c.What == "baseline" {
		return b.showBaseline()
	}
	var text strings.Builder
	map[string]func(*World, *strings.Builder){
		"owners": (*World).showOwners, "arp": (*World).showARP, "state": (*World).showState,
		"switch": (*World).showSwitch, "counters": (*World).showCounters, "ipvs": (*World).showIPVS,
		"routes": (*World).showPaths,
	}[c.What](b.w, &text)
	return text.String(), nil
}

func (w *World) showOwners(b *strings.Builder) {
	for _, vip := range w.check.VIPs() {
		held := w.check.Owners(vip)
		since, _ := w.check.History().Since(vip, func(h []string) bool { return slices.Equal(h, held) })
		fmt.Fprintf(b, "%v %s since %s\n", vip, scenario.Owners(held), sched.Stamp(since))
	}
}

func (w *World) showARP(b *strings.Builder) {
	for _, h := range w.hosts {
		if h.director || h.server {
			continue
		}
		for _, n := range h.k.NICs() {
			for _, e := range h.k.Neighbours(n.Segment) {
				fmt.Fprintf(b, "%s: %v dev %s", h.Name, e.Addr, n.Name)
				if e.Valid {
					fmt.Fprintf(b, " lladdr %v (%s)", e.MAC, w.net.HostOf(e.MAC))
				}
				fmt.Fprintf(b, " %v\n", e.State)
			}
		}
	}
}

func (w *World) showState(b *strings.Builder) {
	for _, h := range w.hosts {
		if !h.director || !h.k.On() || h.d.proc == nil {
			fmt.Fprintln(b, h.d.view.Describe())
			continue
		}
		paused := ""
		if h.d.proc.paused {
			paused = " (paused)"
		}
		for _, st := range h.d.proc.m.Status() {
			fmt.Fprintf(b, "%s%s %s %s priority %d since %s reason=%s", h.Name, paused, st.Name, st.State,
				st.Priority,
				sched.Stamp(h.k.When(st.ChangedAt)), st.Reason)
			if st.Master.IsValid() {
				fmt.Fprintf(b, " master %v", st.Master)
			}
			b.WriteByte('\n')
		}
	}
}

func (w *World) showCounters(b *strings.Builder) {
	for _, h := range w.hosts {
		if h.d.proc != nil {
			for _, st := range h.d.proc.m.Status() {
				fmt.Fprintf(b, "%s %s sent %d received %d became_master %d", h.Name, st.Name, st.AdvertsSent,
					st.AdvertsReceived, st.BecameMaster)
				for _, reason := range slices.Sorted(maps.Keys(st.Rejected)) {
					fmt.Fprintf(b, " rejected/%s %d", reason, st.Rejected[reason])
				}
				b.WriteByte('\n')
			}
		}
		for _, l := range h.loads {
			fmt.Fprintf(b, "%s %v sent %d, answered %d, total outage %s\n", h.Name, l.vip, l.sent,
				l.good, sched.Seconds(l.total))
		}
		drops := h.k.Drops()
		for _, reason := range slices.Sorted(maps.Keys(drops)) {
			fmt.Fprintf(b, "%s dropped %d: %s\n", h.Name, drops[reason], reason)
		}
	}
	for _, lan := range w.net.LANs {
		var lost uint64
		for i := range lan.Ports() {
			for k := range lan.Ports() {
				lost += lan.Lost(i, k)
			}
		}
		fmt.Fprintf(b, "%s lost %d frames, %d addresses moved\n", lan.Name, lost, lan.Moves())
	}
}

// Pcap records frames from now on.
func (b backend) Pcap(c scenario.Pcap) error {
	if b.Create == nil {
		return errors.New("cannot write the capture: this run has no output directory")
	}
	if b.recording {
		return errors.New("a capture is already running")
	}
	out, err := b.Create(c.File)
	if err != nil {
		return fmt.Errorf("cannot create %s: %w", c.File, err)
	}
	err = b.w.captureTo(out)
	b.recording = err == nil
	return err
}

// Trace prints the fingerprint of the run.
func (b backend) Trace() (string, error) {
	hash, tasks, frames := b.w.Trace()
	return fmt.Sprintf("trace=%016x tasks=%d frames=%d\n", hash, tasks, frames), nil
}

// showIPVS prints the kernels' tables with their connections.
func (w *World) showIPVS(b *strings.Builder) {
	for _, h := range w.hosts {
		table, _ := h.k.IPVSTable()
		if !h.k.On() {
			continue
		}
		for _, e := range table {
			fmt.Fprintf(b, "%s ipvsadm -A %s\n", h.Name, e.Service)
			for _, d := range e.Destinations {
				active, inactive := h.k.ConnCounts(e.Service.Key, d.AddrPort())
				op := ipvs.Op{Kind: ipvs.AddDestination, Service: e.Service, Destination: d}
				fmt.Fprintf(b, "%s %s  active %d inactive %d\n", h.Name, op, active, inactive)
			}
		}
	}
}

// showPaths prints the routes and rules of directors, as the commands that made them.
func (w *World) showPaths(b *strings.Builder) {
	for _, h := range w.hosts {
		for _, t := range h.k.Paths() {
			if h.k.On() {
				fmt.Fprintf(b, "%s: %v\n", h.Name, &netstate.Op{Thing: t})
			}
		}
	}
}

// showSwitch prints what the switches have learned.
func (w *World) showSwitch(b *strings.Builder) {
	for _, lan := range w.net.LANs {
		for _, e := range lan.Table() {
			fmt.Fprintf(b, "%s: %v at the port of %s, seen %s\n", lan.Name, e.MAC, lan.Port(e.Port).Host,
				sched.Stamp(e.Seen))
		}
		if !lan.Snooping() {
			continue
		}
		var names []string
		for i := range lan.Ports() {
			if lan.Wants(i) {
				names = append(names, lan.Port(i).Host)
			}
		}
		fmt.Fprintf(b, "%s: 224.0.0.18 goes to %s\n", lan.Name, scenario.Owners(names))
	}
}
