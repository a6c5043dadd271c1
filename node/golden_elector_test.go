package node

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"quorate/cluster/holder"
	"quorate/config"
	"quorate/vrrp"
)

// electorVerb runs a command that gives the elector input from its own host.
func (d *director) electorVerb(c *command) bool {
	switch c.Cmd {
	case "waited":
		fmt.Fprintf(&c.out, "%t\n", d.e.Waited(d.now+time.Duration(c.number("in_ms", 0))*time.Millisecond))
		c.query = true
	case "probation":
		d.e.Step(d.now, Probation{For: time.Duration(c.number("seconds", 60)) * time.Second})
	case "clock": // the wall clock, seconds since 1970
		d.e.Step(d.now, WallClock{Unix: time.Duration(c.number("unix", 0)) * time.Second})
	case "can":
		d.e.Step(d.now, Can{Fence: c.HasArg("fence"), Ask: c.HasArg("ask"),
			Watch: c.HasArg("watch"), Seek: c.HasArg("seek"),
			Lease: c.HasArg("lease")})
	case "keepalived-service":
		ev := Suspended{Why: map[string]string{"stopped": "keepalived is stopped"}[c.word(0)]}
		d.e.Step(d.now, ev)
		d.s.Step(d.now, ev)
	case "unfenced":
		d.e.Step(d.now, Unfenced{Yes: c.word(0) == "yes"})
	case "own-host":
		ev := OwnHostAdvert{Interface: "eth0", VRID: 51, Priority: uint8(c.number("prio", 100)),
			Interval: time.Second}
		for v := range strings.SplitSeq(c.arg("vips", "192.168.2.240"), ",") {
			ev.VIPs = append(ev.VIPs, netip.MustParseAddr(v))
		}
		d.e.Step(d.now, ev)
	case "recovered":
		ev := Recovered{Alive: d.now - time.Duration(c.number("silent_ms", 100))*time.Millisecond}
		if c.HasArg("due_ms") {
			ev.Due = ev.Alive + time.Duration(c.number("due_ms", 0))*time.Millisecond
		}
		for _, a := range c.CmdArgs {
			if a.Key == "vip" {
				for _, v := range a.Vals {
					ev.Held = append(ev.Held, Held{Instance: "VI_1", VRID: 51, Interface: "eth0",
						Address: config.Address{Prefix: netip.MustParsePrefix(v + "/32")}})
				}
			}
		}
		d.e.Step(d.now, ev)
	case "killed": // what it held is on disk, as JSON
		b, err := json.Marshal(d.e.Held())
		ev := Recovered{Alive: d.now - time.Duration(c.number("silent_ms", 100))*time.Millisecond}
		if err != nil || json.Unmarshal(b, &ev.Held) != nil {
			c.fatalf("%s: %v", b, err)
		}
		for _, a := range c.CmdArgs {
			if a.Key == "untold" {
				ev.Unfinished = strings.Split(strings.ReplaceAll(strings.Join(a.Vals, ","), "/", " "), ",")
			}
		}
		if !c.HasArg("forgetful") { // like release 25d85773
			ev.Leases, ev.Scripts, ev.HadBackups = d.leases, d.e.Scripts(), len(d.e.Backups()) > 0
		}
		d.e = NewElector()
		d.e.Step(d.now, ev)
	case "stage":
		d.e.Step(d.now, Stage{Config: d.parse(c.t, c.TestData)})
	case "link":
		l := Link{Name: c.word(0), Exists: c.word(1) != "gone", Up: c.word(1) == "up",
			MAC: [6]byte{2, 0, 0, 0, 0, 1}}
		for _, a := range c.CmdArgs[2:] {
			if a.Key == "trying" {
				l.Trying = true
			} else if a.Key == "master" {
				l.Masters = a.Vals
			} else if a.Key == "deleted" {
				l.Deleted = append(l.Deleted, netip.MustParsePrefix(a.Vals[0]))
			} else if p := netip.MustParsePrefix(a.Key); p.Addr().Is6() {
				l.Addrs6 = append(l.Addrs6, p)
			} else {
				l.Addrs = append(l.Addrs, p)
			}
		}
		d.link(l)
	case "deaf":
		s := Socket{Group: netip.MustParseAddr("224.0.0.18")}
		if c.HasArg("ipv6") {
			s = Socket{IPv6: true, Group: netip.MustParseAddr("ff02::12")}
		}
		d.e.Step(d.now, NotListening{Interface: c.word(0), Socket: s, Why: strings.ReplaceAll(c.arg("why", ""),
			"-", " ")})
	case "gateway":
		if d.hasGateway = true; c.HasArg("answers") {
			d.e.Step(d.now, GatewayAnswered{Interface: "eth0", VIP: netip.MustParseAddr("192.168.2.240")})
		}
	case "mute":
		why := map[string]string{"yes": "operation not permitted", "no": "",
			"no-route": "network is unreachable"}[c.word(0)]
		d.e.Step(d.now, Mute{Interface: "eth0", VRID: uint8(c.number("vrid", 51)), Why: why,
			Blocked: c.word(0) == "yes"})
	case "overdue":
		if due, ok := d.e.Deadline(); ok && due < d.now {
			fmt.Fprintf(&c.out, "%v\n", d.now-due)
		}
	case "advert":
		src, dst := netip.MustParseAddr(c.arg("from", "")), netip.MustParseAddr("224.0.0.18")
		a := vrrp.Advert{Version: 2, VRID: uint8(c.number("vrid", 51)), Priority: uint8(c.number("prio", 100)),
			Interval: time.Second}
		for _, v := range strings.Split(c.arg("vips", "192.168.2.240"), ",") {
			a.Addrs = append(a.Addrs, netip.MustParseAddr(v))
		}
		if c.HasArg("v3") {
			a.Version = 3
		}
		payload, err := a.Append(nil, src, dst, false)
		if err != nil {
			c.fatalf("%v", err)
		}
		d.e.Step(d.now, Received{Interface: "eth0", Packet: vrrp.Packet{Src: src, Dst: dst, TTL: 255,
			Payload: payload}})
	case "heard":
		h := Heard{Interface: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, byte(c.number("mac", 9))},
			Src: netip.MustParseAddr(c.arg("from", "")),
			Dst: netip.MustParseAddr(c.arg("to", "224.0.0.18")),
			Auth: map[string]vrrp.AuthType{"none": vrrp.AuthNone,
				"pass": vrrp.AuthPass, "ah": vrrp.AuthAH}[c.arg("auth", "none")],
			VRID: uint8(c.number("vrid", 51)), Version: 2, Priority: uint8(c.number("prio", 100)),
			Interval: time.Second,
			Packets:  1}
		if c.HasArg("virtual") {
			h.MAC = [6]byte{0, 0, 0x5e, 0, 1, 51}
		}
		for _, v := range strings.Split(c.arg("vips", "192.168.2.240"), ",") {
			h.VIPs = append(h.VIPs, netip.MustParseAddr(v))
		}
		d.e.Step(d.now, h)
	case "claimed":
		ev := Claimed{Interface: "eth0", Addr: netip.MustParseAddr(c.word(0)),
			MAC: [6]byte{2, 0, 0, 0, 0, byte(c.number("mac", 9))}, What: "ARP reply"}
		if c.HasArg("virtual") {
			ev.MAC = [6]byte{0, 0, 0x5e, 0, 1, 51}
		}
		if c.HasArg("request") {
			ev.What = "ARP request"
		}
		d.e.Step(d.now, ev)
	case "looped":
		d.e.Step(d.now, Looped{Interface: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, 1}})
	case "census":
		for _, h := range d.e.Census(d.now) {
			fmt.Fprintf(&c.out, "%s %s vrid %d %s %s v%d prio %d %v %s packets %d ours %t rejected %q last %v\n",
				h.Interface, h.Family, h.VRID, h.Address, h.MAC,
				h.Version, h.Priority, h.VIPs, h.Auth, h.Packets, h.Ours, h.Rejected, h.LastAt)
			if h.Left {
				c.out.WriteString("  which has left\n")
			}
		}
		c.query = true
	case "script":
		if c.HasArg("missing") {
			d.e.Step(d.now, ScriptResult{Script: c.word(0), ExitCode: -1, Disabled: true, Detail: "/opt/" +
				c.word(0) +
				": no such file or directory"})
			break
		}
		if c.HasArg("unanswered") {
			d.e.Step(d.now, ScriptResult{Script: c.word(0), ExitCode: 1, Unanswered: true, Detail: "connection refused"})
			break
		}
		if c.HasArg("skipped") {
			d.e.Step(d.now, ScriptResult{Script: c.word(0), ExitCode: 1, Skipped: true, Detail: "no free socket"})
			break
		}
		exit := c.number("exit", 0)
		d.e.Step(d.now, ScriptResult{Script: c.word(0), ExitCode: exit, Detail: fmt.Sprintf("exit %d", exit)})
	default:
		return false
	}
	return true
}

// clusterVerb runs a command that gives the elector input from the cluster.
func (d *director) clusterVerb(c *command) bool {
	switch c.Cmd {
	case "catch-up":
		d.e.Step(d.now, CatchUp{})
	case "caught":
		ev := Caught{ID: d.question, Off: c.HasArg("off")}
		if c.HasArg("before") {
			ev.ID--
		}
		d.e.Step(d.now, ev)
	case "leases":
		ev := Leases{Holding: holder.Holding{Want: d.want - uint64(c.number("late", 0)),
			Until: d.now + time.Duration(c.number("ms", 4000))*time.Millisecond,
			Lost:  c.HasArg("lost"), Others: map[string]string{}}}
		if ev.Until == d.now {
			ev.Until, ev.Why = 0, "no majority answers"
		}
		for _, a := range c.CmdArgs {
			if name, by, ok := strings.Cut(a.Key, ":"); ok {
				ev.Others[name] = by
			} else if strings.HasPrefix(name, "VI_") {
				ev.Names = append(ev.Names, name)
			}
		}
		d.e.Step(d.now, ev)
	case "begs": // a better director is without the lease that this one has
		d.e.Step(d.now, Claims{PeerQuery: PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(c.word(0)),
			Priority: uint8(c.number("prio", 100)), Lease: true}})
	case "silent":
		d.e.Step(d.now, OwnerSilent{WatchedOwner: WatchedOwner{Interface: "eth0", Patience: 300 * time.Millisecond,
			Host: netip.MustParseAddr(c.arg("host", "192.168.2.211")), NeedsBystander: c.HasArg("auto")},
			For: 150 * time.Millisecond})
	case "yielded": // another director says that it was owner too
		d.e.Step(d.now, Claims{PeerQuery: PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(c.word(0)),
			Yielded: time.Duration(c.number("after_ms", 100)) * time.Millisecond}})
	case "testimony":
		ev := PeerReply{ID: d.doubt, From: c.word(0), Hears: c.HasArg("age_ms"), Owns: c.HasArg("owns"), Missed: c.HasArg("missed"),
			Priority: uint8(c.number("prio", 0)),
			Age:      time.Duration(c.number("age_ms", 0)) * time.Millisecond}
		if ev.Priority > 0 { // it is owner as well
			ev.Owner = netip.MustParseAddr(c.arg("from", "192.168.2.211"))
		}
		d.e.Step(d.now, ev)
	case "claims": // another director says that it is owner
		d.e.Step(d.now, Claims{PeerQuery: PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(c.word(0)),
			Priority: uint8(c.number("prio", 100))}})
	case "echoed": // the owner answers a ping
		ev := PingReply{ID: d.doubt}
		if c.HasArg("other") { // another director, which was pinged at the same time
			ev.ID++
		}
		d.e.Step(d.now, ev)
	case "found": // another director tells whom it sees with the address
		ev := PeerReply{ID: d.doubt, From: c.word(0), Hears: !c.HasArg("deaf")}
		for _, mac := range []int{1, 9} {
			s := ARPObservation{MAC: [6]byte{2, 0, 0, 0, 0, byte(mac)},
				Told:     time.Duration(c.number(fmt.Sprintf("told%d", mac), 0)) * time.Millisecond,
				Answered: time.Duration(c.number(fmt.Sprintf("answered%d", mac), 0)) * time.Millisecond,
				Own:      mac == 9 && c.HasArg("own")}
			ev.Seen = append(ev.Seen, s)
		}
		if c.HasArg("holds") {
			ev.Holds = &Holding{For: time.Duration(c.number("holds", 0)) * time.Second,
				Owner: !c.HasArg("stray")}
		}
		if c.HasArg("began") {
			ev.Was = &Tenure{Began: time.Duration(c.number("began", 0)) * time.Second,
				Ended: time.Duration(c.number("ended", 0)) * time.Second, Why: "master-down: silence"}
		}
		d.e.Step(d.now, ev)
	case "sought": // another director asks who has an address
		q := PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(c.arg("owner", "192.168.2.211")),
			Addr: netip.MustParseAddr(c.word(0)), Seek: true}
		t := d.e.Testify(d.now, q)
		if h := t.Holds; h != nil {
			fmt.Fprintf(&c.out, "has it for %v, owner %t\n", h.For, h.Owner)
		}
		if r := t.Was; r != nil {
			fmt.Fprintf(&c.out, "was owner from %v ago until %v ago by %s\n", r.Began, r.Ended, r.Why)
		}
		for _, s := range t.Seen {
			fmt.Fprintf(&c.out, "%s told %v ago, answered %v ago\n", MAC(s.MAC), s.Told, s.Answered)
		}
		d.e.Step(d.now, Sought{PeerQuery: q})
	case "testify":
		a := d.e.Testify(d.now, PeerQuery{Instance: c.word(0), Owner: netip.MustParseAddr(c.word(1))})
		fmt.Fprintf(&c.out, "%v %t\n", a.Age, a.Hears)
		c.query = true
	case "neighbours": // d2 and so on, by their cluster addresses
		var ev Neighbours
		for k := range c.CmdArgs {
			if c.word(k) == "sources" {
				continue
			}
			n := Neighbour{Name: fmt.Sprintf("d%d", k+2), Host: netip.MustParseAddr(c.word(k))}
			if list := c.CmdArgs[k].Vals; len(list) > 0 { // which generation it runs
				n.Generation = int64(c.number(c.word(k), 0))
			}
			if c.HasArg("sources") { // all have said from where they send
				n.Sources = []netip.Addr{n.Host}
			}
			ev.List = append(ev.List, n)
		}
		d.e.Step(d.now, ev)
	case "vip-order": // of an operator: drain, own=INSTANCE, or none
		var list []VIPOrder
		o := VIPOrder{Node: "d1", Instance: c.arg("own", ""), Priority: c.number("priority", 0),
			By: "alice@d2", Why: c.arg("why", ""), Time: time.Unix(0, 0).Add(d.now)}
		if c.HasArg("drain") || o.Instance != "" {
			list = append(list, o)
		}
		d.e.Step(d.now, VIPOrders{List: list})
	default:
		return false
	}
	return true
}
