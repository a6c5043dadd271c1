package node

import (
	"net/netip"
	"strings"
	"syscall"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/node/announce"
)

// sharedCheck is a check as the directors name it to each other, with its real server.
type sharedCheck struct {
	id     uint64
	probe  ProbeID
	server string
	misc   bool
}

func sharedChecks(c *config.Config) (list []sharedCheck) {
	if c == nil {
		return nil
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			for k, check := range r.Checks {
				id := CheckID(v, r, k)
				_, server, _ := strings.Cut(string(id), " > ")
				server, _, _ = strings.Cut(server, " #")
				list = append(list, sharedCheck{SharedID(id, check), id, server, check.Misc != nil})
			}
		}
	}
	return list
}

func mayRemoveServer(a Action) bool {
	r, _ := a.(Report)
	return r.Entry.Event == EventCheckDown || r.Entry.Event == EventPanicOver
}

// balancerVerb runs a command for the balancer or its simulated kernel.
func (d *director) balancerVerb(c *command) bool {
	switch c.Cmd {
	case "left":
		var ev RecoveredServices
		for k := range c.CmdArgs {
			a := netip.MustParseAddrPort(c.word(k))
			ev.Keys = append(ev.Keys, ipvs.Key{Protocol: ipvs.TCP, Addr: a.Addr(), Port: a.Port()})
		}
		d.s.Step(d.now, ev)
	case "checker-killed": // what it knew is on disk
		ev := RecoveredServices{Keys: d.kept.Keys, Down: d.kept.Down}
		d.s = NewServices()
		d.s.Step(d.now, ev)
	case "cable":
		d.s.Step(d.now, Uplinks{List: []Uplink{{Interface: c.word(0), Up: c.word(1) == "in", To: d.uplinks}}})
	case "probe":
		detail := strings.TrimSpace(c.Input)
		r := checker.Result{OK: strings.HasSuffix(detail, "\nok"),
			Detail: detail[strings.IndexByte(detail, '\n')+1:]}
		if c.HasArg("weight") {
			r.Weight = checker.Weight{Sets: true, N: c.number("weight", 0)}
		}
		if c.HasArg("scales") {
			r.Weight = checker.Weight{Scales: true, N: c.number("scales", 0)}
		}
		r.Skipped, r.Silent = c.HasArg("skipped"), c.HasArg("silent")
		r.OK = r.OK || r.Skipped
		_, r.Refusal.Line, _ = strings.Cut(r.Detail, PolicyLacks)
		d.s.Step(d.now, ProbeResult{ID: ProbeID(detail[:strings.IndexByte(detail, '\n')]), Result: r})
	case "present":
		var ev Present
		for k := range c.CmdArgs {
			ev.Addrs = append(ev.Addrs, netip.MustParseAddr(c.word(k)))
		}
		d.s.Step(d.now, ev)
	case "order":
		var ev ServerOrders
		for _, a := range c.CmdArgs {
			o := ServerOrder{Server: a.Key, Mode: a.Vals[0], By: "root", Time: time.Unix(int64(len(ev.List)+1), 0)}
			o.Service = strings.Join(a.Vals[1:], "")
			ev.List = append(ev.List, o.PerService(d.conf)...)
		}
		d.orders = ev.List
		d.s.Step(d.now, ev)
	case "members":
		ev := Members{Self: "d1"}
		for k := range c.CmdArgs {
			ev.Names = append(ev.Names, c.word(k))
		}
		d.s.Step(d.now, ev)
	case "says":
		keep, err := time.ParseDuration(c.arg("keep", "10s"))
		if err != nil {
			c.fatalf("%v", err)
		}
		page := checker.Page{Keep: keep}
		for line := range strings.Lines(c.Input) {
			f := strings.SplitN(strings.TrimSpace(line)+" ", " ", 3)
			for _, check := range sharedChecks(d.conf) {
				if check.server == f[0] {
					page.Results = append(page.Results,
						checker.PageResult{Check: check.id, Opinion: checker.Opinion{Up: f[1] == "up"},
							Detail: strings.TrimSpace(f[2])})
				}
			}
		}
		d.s.Step(d.now, Published{Member: c.word(0), Topic: "checks/0", Data: page.Encode()})
	case "conns":
		at := netip.MustParseAddrPort(c.word(0))
		have, _ := d.kernel.Table()
		for _, en := range have {
			_ = d.kernel.SetConns(en.Service.Key, ipvs.Destination{Addr: at.Addr(), Port: at.Port()},
				uint32(c.number("n", 0)), 0)
		}
	case "answer-reads":
		d.answersReads = true
	case "synced": // answers every AwaitSync so far
		d.s.Step(d.now, RoutingEvent{Event: announce.Synced{ID: uint64(d.now) + 1}})
	case "ipvsadm-C":
		d.kernel = &ipvstest.Memory{Fail: d.kernel.Fail, Schedulers: d.kernel.Schedulers}
	case "table":
		if c.Input != "" {
			add, err := ipvs.Parse(c.Input)
			if err != nil {
				c.fatalf("%v", err)
			}
			have, _ := d.kernel.Table()
			if err := d.kernel.Apply(ipvs.Plan(add, have, nil)); err != nil {
				c.fatalf("%v", err)
			}
		}
		table, _ := d.kernel.Table()
		if c.HasArg("keepalived") {
			ev := KeepalivedBalances{Table: table}
			for _, e := range table {
				if c.HasArg("maintains") {
					ev.Maintained = append(ev.Maintained, e.Service.Key)
				}
			}
			d.s.Step(d.now, ev)
		} else {
			d.s.Step(d.now, TableRead{Table: table})
		}
	case "refuse":
		var bad netip.Addr
		if len(c.CmdArgs) > 0 {
			bad = netip.MustParseAddr(c.word(0))
		}
		d.kernel.Fail = func(op ipvs.Op) error {
			if bad.IsValid() && op.Destination.Addr == bad && op.Kind != ipvs.DeleteDestination {
				return syscall.EINVAL
			}
			return nil
		}
	case "schedulers":
		d.kernel.Schedulers = nil
		for k := range c.CmdArgs {
			d.kernel.Schedulers = append(d.kernel.Schedulers, c.word(k))
		}
	case "missing":
		d.s.Step(d.now, TableFailed{Err: "the kernel has no IPVS: modprobe ip_vs", Missing: true})
	default:
		return false
	}
	return true
}
