package node

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/checker"
	"quorate/cluster/holder"
	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/vrrp"
)

// TestGolden drives the machines of one director by the text files in testdata and compares
// the actions, printed as the shell commands that would have the same effect.
//
//	conf [generation=N] [none] [causes] [tuned] [cables]   input: keepalived.conf; configures both machines for node d1
//	left IP:PORT …                 what a killed checker worker had put into the kernel
//	probation seconds=N               workers crashed one after the other
//	catch-up                          the kernel may lack connections of others; caught: it has them; caught before: it had them at an earlier question
//	can [fence] [renew] [ask] [watch] [seek] [late]   what the driver is able to do besides
//	unfenced yes|no                   the kernel does not carry out what fence says, or does
//	silent [mac=N]                    the host with that Ethernet address no longer answers for its addresses
//	leases [VI_1 …] [VI_2:d2 …] [ms=N] [lost]   those that it has, for so long, and whose the others are; lost: nobody gives any
//	begs IP prio=N                    a better director wants to be owner of VI_1 and is without the lease that this one has
//	testimony d3 [age_ms=N]           answers a PeerQuery: how long ago d3 heard the owner, or that it does not
//	testify INSTANCE IP               what this one would answer
//	found d3 [deaf] [told1=MS] [answered1=MS] [told9=MS] [answered9=MS] [own] [holds=S [stray]]   whom d3 sees with the address, this host (1) or another one (9; own: it is a second card of this one), and how long ago
//	sought IP                         another director asks who has the address
//	shared yes|no                     another program on the host takes part in VRRP, or does no more
//	own-host prio=N [vips=IP,…]    an advert for VRID 51 left eth0 that the other program sent
//	recovered vip=(IP,…) silent_ms=N   what a killed worker held, and how long ago it lived
//	killed silent_ms=N [untold=(KIND/NAME,…)]   the worker died and another one starts, knowing what it held
//	stage                          input: the keepalived.conf that is about to be activated
//	link eth0 up 192.168.2.210/24  (or down, or gone): what the host says of an interface
//	cable eth0 in|out              the same of the interface that leads to all real servers
//	mute yes|no                    the host's packet filter refuses the adverts of a virtual router, or no more
//	at 3.5s                        time passes, with a tick at every deadline on the way
//	overdue                        by how much the driver would call itself late now
//	sleep 2s                       the same without a Tick: the process is not scheduled
//	advert from=IP prio=N [vrid=N] [vips=IP,…]   a v2 advert heard on eth0
//	heard from=IP mac=N vrid=N vips=IP,…   what a monitor tells of a v2 advert; MAC 02:00:00:00:00:N
//	claimed IP [mac=N] [virtual] [request]   an ARP reply, or request, with that address as its sender's; virtual: from the virtual MAC of VRID 51
//	looped                         a frame with eth0's Ethernet address came in
//	census                         what clusterctl vrid list shows
//	script NAME exit=N             answers RunScript; script NAME missing: it cannot be started
//	file NAME N                    the number in a track_file
//	processes NAME N               how many match a vrrp_track_process
//	bfd NAME up|down               what a bfd_instance is
//	probe [weight=N] [scales=N] [skipped] [silent]   answers RunProbe; the input is the ID, and ok or what went wrong
//	table                          answers ReadTable with the simulated kernel's table; input lines are added to it first
//	ipvsadm-C                      somebody empties the simulated kernel's table
//	refuse [IP]                    the simulated kernel takes that for no server's address from now on
//	schedulers NAME …              those that the simulated kernel can load from now on
//	present [IP …]                 which addresses of services the host has
//	order [SERVER=MODE …]          what operators want from now on, by root; SERVER=(MODE,SERVICE) of one service
//	members d1 d2 d3               the directors of the cluster
//	says d2 [keep=10s]             what another one says of checks; a line of input: SERVER up|down [words]
//	conns SERVER n=N               the connections that the kernel counts there
//	missing                        answers ReadTable with "the kernel has no IPVS"
//	status [since]                 what clusterctl status shows; since: and for how long
//	shutdown
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		d := &director{e: NewElector(), s: NewServices(), kernel: ipvstest.New(nil), links: map[string]Link{},
			watch: map[string][]netip.Addr{}}
		datadriven.RunTest(t, path, d.run)
	})
}

type director struct {
	now           time.Duration
	e             *Elector
	s             *Services
	kernel        *ipvstest.Memory
	causes, tuned bool
	cables        bool                    // WatchUplinks is printed
	uplinks       []netip.Addr            // its addresses
	told          string                  // the last Publish
	question      uint64                  // the last AskCaught
	doubt         uint64                  // the last PeerQuery
	want          uint64                  // the last WantLeases
	answers       []Event                 // to an ApplyOps that failed, and to CountTable
	links         map[string]Link         // as last told
	watch         map[string][]netip.Addr // Watch.Sources
	conf          *config.Config          // the last one
	orders        []ServerOrder           // the last ServerOrders
	kept          RememberServices        // the last one
}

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

func (d *director) run(t *testing.T, td *datadriven.TestData) string {
	var b strings.Builder
	arg := func(key, def string) string {
		for _, a := range td.CmdArgs {
			if a.Key == key && len(a.Vals) > 0 {
				return strings.Join(a.Vals, ",")
			}
		}
		return def
	}
	number := func(key string, def int) int {
		n, err := strconv.Atoi(arg(key, strconv.Itoa(def)))
		if err != nil {
			td.Fatalf(t, "%s: %v", key, err)
		}
		return n
	}
	word := func(k int) string { return td.CmdArgs[k].Key }
	switch td.Cmd {
	case "conf":
		// settings of the whole IPVS are printed, and what is said of connections
		d.tuned = d.tuned || td.HasArg("tuned")
		d.cables = d.cables || td.HasArg("cables") // and the question for interfaces
		d.causes = d.causes || td.HasArg("causes") // entries are printed with what led to them
		ev := Configure{Config: d.parse(t, td), Generation: int64(number("generation", 1)),
			None: td.HasArg("none")}
		if td.HasArg("newcomer") {
			ev.Config.HoldNewcomer(config.OwnLines("test.conf", config.Files{"test.conf": td.Input}), "d4", 1)
		}
		if d.conf != nil {
			for _, x := range JudgeOrders(d.conf, ev.Config, d.orders) {
				fmt.Fprintf(&b, "%s\n", x)
			}
		}
		d.conf = ev.Config
		d.e.Step(d.now, ev)
		d.s.Step(d.now, ev)
	case "left":
		var ev RecoveredServices
		for k := range td.CmdArgs {
			a := netip.MustParseAddrPort(word(k))
			ev.Keys = append(ev.Keys, ipvs.Key{Protocol: ipvs.TCP, Addr: a.Addr(), Port: a.Port()})
		}
		d.s.Step(d.now, ev)
	case "waited":
		return fmt.Sprintf("%t\n", d.e.Waited(d.now+time.Duration(number("in_ms", 0))*time.Millisecond))
	case "probation":
		d.e.Step(d.now, Probation{For: time.Duration(number("seconds", 60)) * time.Second})
	case "clock": // the wall clock, seconds since 1970
		d.e.Step(d.now, WallClock{Unix: time.Duration(number("unix", 0)) * time.Second})
	case "catch-up":
		d.e.Step(d.now, CatchUp{})
	case "caught":
		ev := Caught{ID: d.question, Off: td.HasArg("off")}
		if td.HasArg("before") {
			ev.ID--
		}
		d.e.Step(d.now, ev)
	case "can":
		d.e.Step(d.now, Can{Fence: td.HasArg("fence"), Ask: td.HasArg("ask"),
			Watch: td.HasArg("watch"), Seek: td.HasArg("seek"),
			Lease: td.HasArg("lease")})
	case "unfenced":
		d.e.Step(d.now, Unfenced{Yes: word(0) == "yes"})
	case "leases":
		ev := Leases{Holding: holder.Holding{Want: d.want - uint64(number("late", 0)),
			Until: d.now + time.Duration(number("ms", 4000))*time.Millisecond,
			Lost:  td.HasArg("lost"), Others: map[string]string{}}}
		if ev.Until == d.now {
			ev.Until, ev.Why = 0, "no majority answers"
		}
		for _, a := range td.CmdArgs {
			if name, by, ok := strings.Cut(a.Key, ":"); ok {
				ev.Others[name] = by
			} else if strings.HasPrefix(name, "VI_") {
				ev.Names = append(ev.Names, name)
			}
		}
		d.e.Step(d.now, ev)
	case "begs": // a better director is without the lease that this one has
		d.e.Step(d.now, Claims{AskWitnesses: PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(word(0)),
			Priority: uint8(number("prio", 100)), Lease: true}})
	case "silent":
		d.e.Step(d.now, OwnerSilent{WatchedOwner: WatchedOwner{Interface: "eth0", Patience: 300 * time.Millisecond,
			Host: netip.MustParseAddr(arg("host", "192.168.2.211")), NeedsBystander: td.HasArg("auto")},
			For: 150 * time.Millisecond})
	case "yielded": // another director says that it was owner too
		d.e.Step(d.now, Claims{AskWitnesses: PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(word(0)),
			Yielded: time.Duration(number("after_ms", 100)) * time.Millisecond}})
	case "testimony":
		ev := PeerReply{ID: d.doubt, From: word(0), Hears: td.HasArg("age_ms"), Owns: td.HasArg("owns"), Missed: td.HasArg("missed"),
			Priority: uint8(number("prio", 0)),
			Age:      time.Duration(number("age_ms", 0)) * time.Millisecond}
		if ev.Priority > 0 { // it is owner as well
			ev.Owner = netip.MustParseAddr(arg("from", "192.168.2.211"))
		}
		d.e.Step(d.now, ev)
	case "claims": // another director says that it is owner
		d.e.Step(d.now, Claims{AskWitnesses: PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(word(0)),
			Priority: uint8(number("prio", 100))}})
	case "echoed": // the owner answers a ping
		ev := PingReply{ID: d.doubt}
		if td.HasArg("other") { // another director, which was pinged at the same time
			ev.ID++
		}
		d.e.Step(d.now, ev)
	case "found": // another director tells whom it sees with the address
		ev := PeerReply{ID: d.doubt, From: word(0), Hears: !td.HasArg("deaf")}
		for _, mac := range []int{1, 9} {
			s := ARPObservation{MAC: [6]byte{2, 0, 0, 0, 0, byte(mac)},
				Told:     time.Duration(number(fmt.Sprintf("told%d", mac), 0)) * time.Millisecond,
				Answered: time.Duration(number(fmt.Sprintf("answered%d", mac), 0)) * time.Millisecond,
				Own:      mac == 9 && td.HasArg("own")}
			ev.Seen = append(ev.Seen, s)
		}
		if td.HasArg("holds") {
			ev.Holds = &Holding{For: time.Duration(number("holds", 0)) * time.Second,
				Owner: !td.HasArg("stray")}
		}
		if td.HasArg("began") {
			ev.Was = &Tenure{Began: time.Duration(number("began", 0)) * time.Second,
				Ended: time.Duration(number("ended", 0)) * time.Second, Why: "master-down: silence"}
		}
		d.e.Step(d.now, ev)
	case "sought": // another director asks who has an address
		q := PeerQuery{Instance: "VI_1", Owner: netip.MustParseAddr(arg("owner", "192.168.2.211")),
			Addr: netip.MustParseAddr(word(0)), Seek: true}
		t := d.e.Testify(d.now, q)
		if h := t.Holds; h != nil {
			fmt.Fprintf(&b, "has it for %v, owner %t\n", h.For, h.Owner)
		}
		if r := t.Was; r != nil {
			fmt.Fprintf(&b, "was owner from %v ago until %v ago by %s\n", r.Began, r.Ended, r.Why)
		}
		for _, s := range t.Seen {
			fmt.Fprintf(&b, "%s told %v ago, answered %v ago\n", MAC(s.MAC), s.Told, s.Answered)
		}
		d.e.Step(d.now, Sought{AskWitnesses: q})
	case "testify":
		a := d.e.Testify(d.now, PeerQuery{Instance: word(0), Owner: netip.MustParseAddr(word(1))})
		return fmt.Sprintf("%v %t\n", a.Age, a.Hears)
	case "shared":
		ev := Shared{With: map[string]string{"yes": "keepalived (pid 42)"}[td.CmdArgs[0].Key]}
		d.e.Step(d.now, ev)
		d.s.Step(d.now, ev)
	case "own-host":
		ev := OwnHostAdvert{Interface: "eth0", VRID: 51, Priority: uint8(number("prio", 100)),
			Interval: time.Second}
		for v := range strings.SplitSeq(arg("vips", "192.168.2.240"), ",") {
			ev.VIPs = append(ev.VIPs, netip.MustParseAddr(v))
		}
		d.e.Step(d.now, ev)
	case "recovered":
		ev := Recovered{Alive: d.now - time.Duration(number("silent_ms", 100))*time.Millisecond}
		for _, a := range td.CmdArgs {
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
		ev := Recovered{Alive: d.now - time.Duration(number("silent_ms", 100))*time.Millisecond}
		if err != nil || json.Unmarshal(b, &ev.Held) != nil {
			td.Fatalf(t, "%s: %v", b, err)
		}
		for _, a := range td.CmdArgs {
			if a.Key == "untold" {
				ev.Unfinished = strings.Split(strings.ReplaceAll(strings.Join(a.Vals, ","), "/", " "), ",")
			}
		}
		d.e = NewElector()
		d.e.Step(d.now, ev)
	case "checker-killed": // what it knew is on disk
		ev := RecoveredServices{Keys: d.kept.Keys, Down: d.kept.Down}
		d.s = NewServices()
		d.s.Step(d.now, ev)
	case "neighbours": // d2 and so on, by their cluster addresses
		var ev Neighbours
		for k := range td.CmdArgs {
			if word(k) == "sources" {
				continue
			}
			n := Neighbour{Name: fmt.Sprintf("d%d", k+2), Host: netip.MustParseAddr(word(k))}
			if list := td.CmdArgs[k].Vals; len(list) > 0 { // which generation it runs
				n.Generation = int64(number(word(k), 0))
			}
			if td.HasArg("sources") { // all have said from where they send
				n.Sources = []netip.Addr{n.Host}
			}
			ev.List = append(ev.List, n)
		}
		d.e.Step(d.now, ev)
	case "stage":
		d.e.Step(d.now, Stage{Config: d.parse(t, td)})
	case "link":
		l := Link{Name: word(0), Exists: word(1) != "gone", Up: word(1) == "up",
			MAC: [6]byte{2, 0, 0, 0, 0, 1}}
		for _, a := range td.CmdArgs[2:] {
			if a.Key == "trying" {
				l.Trying = true
			} else if p := netip.MustParsePrefix(a.Key); p.Addr().Is6() {
				l.Addrs6 = append(l.Addrs6, p)
			} else {
				l.Addrs = append(l.Addrs, p)
			}
		}
		d.link(l)
	case "deaf":
		s := Socket{Group: netip.MustParseAddr("224.0.0.18")}
		if td.HasArg("ipv6") {
			s = Socket{IPv6: true, Group: netip.MustParseAddr("ff02::12")}
		}
		d.e.Step(d.now, NotListening{Interface: word(0), Socket: s, Why: strings.ReplaceAll(arg("why", ""),
			"-", " ")})
	case "cable":
		d.s.Step(d.now, Uplinks{List: []Uplink{{Interface: word(0), Up: word(1) == "in", To: d.uplinks}}})
	case "mute":
		why := map[string]string{"yes": "operation not permitted", "no": ""}[word(0)]
		d.e.Step(d.now, Mute{Interface: "eth0", VRID: uint8(number("vrid", 51)), Why: why})
	case "at":
		to, err := time.ParseDuration(word(0))
		if err != nil {
			td.Fatalf(t, "%v", err)
		}
		for {
			due, ok := d.e.Deadline()
			if s, sok := d.s.Deadline(); sok && (!ok || s < due) {
				due, ok = s, true
			}
			if !ok || due > to {
				break
			}
			d.now = max(due, d.now)
			d.e.Step(d.now, Tick{})
			d.s.Step(d.now, Tick{})
			d.drain(&b)
		}
		d.now = to
	case "overdue":
		if due, ok := d.e.Deadline(); ok && due < d.now {
			fmt.Fprintf(&b, "%v\n", d.now-due)
		}
	case "sleep":
		to, err := time.ParseDuration(word(0))
		if err != nil {
			td.Fatalf(t, "%v", err)
		}
		d.now = to
	case "advert":
		src, dst := netip.MustParseAddr(arg("from", "")), netip.MustParseAddr("224.0.0.18")
		a := vrrp.Advert{Version: 2, VRID: uint8(number("vrid", 51)), Priority: uint8(number("prio", 100)),
			Interval: time.Second}
		for _, v := range strings.Split(arg("vips", "192.168.2.240"), ",") {
			a.Addrs = append(a.Addrs, netip.MustParseAddr(v))
		}
		if td.HasArg("v3") {
			a.Version = 3
		}
		payload, err := a.Append(nil, src, dst, false)
		if err != nil {
			td.Fatalf(t, "%v", err)
		}
		d.e.Step(d.now, Received{Interface: "eth0", Packet: vrrp.Packet{Src: src, Dst: dst, TTL: 255,
			Payload: payload}})
	case "heard":
		h := Heard{Interface: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, byte(number("mac", 9))},
			Src: netip.MustParseAddr(arg("from", "")),
			Dst: netip.MustParseAddr(arg("to", "224.0.0.18")),
			Auth: map[string]vrrp.AuthType{"none": vrrp.AuthNone,
				"pass": vrrp.AuthPass, "ah": vrrp.AuthAH}[arg("auth", "none")],
			VRID: uint8(number("vrid", 51)), Version: 2, Priority: uint8(number("prio", 100)),
			Interval: time.Second,
			Packets:  1}
		for _, v := range strings.Split(arg("vips", "192.168.2.240"), ",") {
			h.VIPs = append(h.VIPs, netip.MustParseAddr(v))
		}
		d.e.Step(d.now, h)
	case "claimed":
		ev := Claimed{Interface: "eth0", Addr: netip.MustParseAddr(word(0)),
			MAC: [6]byte{2, 0, 0, 0, 0, byte(number("mac", 9))}, What: "ARP reply"}
		if td.HasArg("virtual") {
			ev.MAC = [6]byte{0, 0, 0x5e, 0, 1, 51}
		}
		if td.HasArg("request") {
			ev.What = "ARP request"
		}
		d.e.Step(d.now, ev)
	case "looped":
		d.e.Step(d.now, Looped{Interface: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, 1}})
	case "census":
		for _, h := range d.e.Census(d.now) {
			fmt.Fprintf(&b, "%s %s vrid %d %s %s v%d prio %d %v %s packets %d ours %t rejected %q last %v\n",
				h.Interface, h.Family, h.VRID, h.Address, h.MAC,
				h.Version, h.Priority, h.VIPs, h.Auth, h.Packets, h.Ours, h.Rejected, h.LastAt)
			if h.Left {
				b.WriteString("  which has left\n")
			}
		}
		return b.String()
	case "script":
		if td.HasArg("missing") {
			d.e.Step(d.now, ScriptResult{Script: word(0), ExitCode: -1, Disabled: true, Detail: "/opt/" +
				word(0) +
				": no such file or directory"})
			break
		}
		exit := number("exit", 0)
		d.e.Step(d.now, ScriptResult{Script: word(0), ExitCode: exit, Detail: fmt.Sprintf("exit %d", exit)})
	case "file", "processes":
		n, err := strconv.Atoi(word(1))
		if err != nil {
			td.Fatalf(t, "%v", err)
		}
		if td.Cmd == "file" {
			d.e.Step(d.now, FileNumber{File: word(0), Number: n})
			d.s.Step(d.now, FileNumber{File: word(0), Number: n})
		} else {
			d.e.Step(d.now, ProcessCount{Process: word(0), Running: n})
		}
	case "bfd":
		ev := BFDSession{Name: word(0), Up: word(1) == "up", Why: map[bool]string{true: "up",
			false: "no packet received for 50ms"}[word(1) == "up"]}
		d.e.Step(d.now, ev)
		d.s.Step(d.now, ev)
	case "probe":
		detail := strings.TrimSpace(td.Input)
		r := checker.Result{OK: strings.HasSuffix(detail, "\nok"),
			Detail: detail[strings.IndexByte(detail, '\n')+1:]}
		if td.HasArg("weight") {
			r.Weight = checker.Weight{Sets: true, N: number("weight", 0)}
		}
		if td.HasArg("scales") {
			r.Weight = checker.Weight{Scales: true, N: number("scales", 0)}
		}
		r.Skipped, r.Silent = td.HasArg("skipped"), td.HasArg("silent")
		r.OK = r.OK || r.Skipped
		d.s.Step(d.now, ProbeResult{ID: ProbeID(detail[:strings.IndexByte(detail, '\n')]), Result: r})
	case "present":
		var ev Present
		for k := range td.CmdArgs {
			ev.Addrs = append(ev.Addrs, netip.MustParseAddr(word(k)))
		}
		d.s.Step(d.now, ev)
	case "vip-order": // of an operator: drain, own=INSTANCE, or none
		var list []VIPOrder
		o := VIPOrder{Node: "d1", Instance: arg("own", ""), Priority: number("priority", 0),
			By: "alice@d2", Why: arg("why", ""), Time: time.Unix(0, 0).Add(d.now)}
		if td.HasArg("drain") || o.Instance != "" {
			list = append(list, o)
		}
		d.e.Step(d.now, VIPOrders{List: list})
	case "order":
		var ev ServerOrders
		for _, a := range td.CmdArgs {
			o := ServerOrder{Server: a.Key, Mode: a.Vals[0], By: "root", Time: time.Unix(int64(len(ev.List)+1), 0)}
			o.Service = strings.Join(a.Vals[1:], "")
			ev.List = append(ev.List, o.PerService(d.conf)...)
		}
		d.orders = ev.List
		d.s.Step(d.now, ev)
	case "members":
		ev := Members{Self: "d1"}
		for k := range td.CmdArgs {
			ev.Names = append(ev.Names, word(k))
		}
		d.s.Step(d.now, ev)
	case "says":
		keep, err := time.ParseDuration(arg("keep", "10s"))
		if err != nil {
			td.Fatalf(t, "%v", err)
		}
		page := checker.Page{Keep: keep}
		for line := range strings.Lines(td.Input) {
			f := strings.SplitN(strings.TrimSpace(line)+" ", " ", 3)
			for _, c := range sharedChecks(d.conf) {
				if c.server == f[0] {
					page.Results = append(page.Results,
						checker.PageResult{Check: c.id, Opinion: checker.Opinion{Up: f[1] == "up"},
							Detail: strings.TrimSpace(f[2])})
				}
			}
		}
		d.s.Step(d.now, Published{Member: word(0), Topic: "checks/0", Data: page.Encode()})
	case "conns":
		at := netip.MustParseAddrPort(word(0))
		have, _ := d.kernel.Table()
		for _, en := range have {
			_ = d.kernel.SetConns(en.Service.Key, ipvs.Destination{Addr: at.Addr(), Port: at.Port()},
				uint32(number("n", 0)), 0)
		}
	case "ipvsadm-C":
		d.kernel = &ipvstest.Memory{Fail: d.kernel.Fail, Schedulers: d.kernel.Schedulers}
	case "table":
		if td.Input != "" {
			add, err := ipvs.Parse(td.Input)
			if err != nil {
				td.Fatalf(t, "%v", err)
			}
			have, _ := d.kernel.Table()
			if err := d.kernel.Apply(ipvs.Plan(add, have, nil)); err != nil {
				td.Fatalf(t, "%v", err)
			}
		}
		table, _ := d.kernel.Table()
		d.s.Step(d.now, TableRead{Table: table})
	case "refuse":
		var bad netip.Addr
		if len(td.CmdArgs) > 0 {
			bad = netip.MustParseAddr(word(0))
		}
		d.kernel.Fail = func(op ipvs.Op) error {
			if bad.IsValid() && op.Destination.Addr == bad && op.Kind != ipvs.DeleteDestination {
				return syscall.EINVAL
			}
			return nil
		}
	case "schedulers":
		d.kernel.Schedulers = nil
		for k := range td.CmdArgs {
			d.kernel.Schedulers = append(d.kernel.Schedulers, word(k))
		}
	case "missing":
		d.s.Step(d.now, TableFailed{Err: "the kernel has no IPVS: modprobe ip_vs", Missing: true})
	case "status":
		for _, i := range d.e.Status() {
			fmt.Fprintf(&b, "%s %s priority %d/%d reason %s master %s", i.Name, i.State, i.Priority, i.Base,
				i.Reason,
				i.Master)
			if td.HasArg("since") {
				fmt.Fprintf(&b, " for %v: %s", d.now-i.ChangedAt, i.Detail)
				for _, v := range i.Later {
					fmt.Fprintf(&b, "; %s for %v", v.VIP, d.now-v.SinceAt)
				}
			}
			b.WriteString("\n")
			if s := i.SplitBrain; s != nil {
				fmt.Fprintf(&b, "%s had a split brain with %s for %v, until %v\n", i.Name, s.With, s.Lasted, s.EndedAt)
			}
			if i.Lowered != "" {
				fmt.Fprintf(&b, "%s could have %d: %s\n", i.Name, i.Best, i.Lowered)
			}
			if i.Beside != "" {
				fmt.Fprintf(&b, "%s is owned by %s\n", i.Name, i.Beside)
			}
			if i.Peer {
				fmt.Fprintf(&b, "%s is owned by a peer\n", i.Name)
			}
			if len(i.Rejected) > 0 {
				fmt.Fprintf(&b, "%s rejected %v\n", i.Name, i.Rejected)
			}
		}
		services, _ := d.s.Status(nil)
		for _, s := range services {
			for _, r := range s.Servers {
				more := ""
				if r.Judged != "" {
					more = " (" + r.Judged + ")"
				}
				if td.HasArg("since") {
					more += fmt.Sprintf(" for %v", d.now-r.ChangedAt)
				}
				fmt.Fprintf(&b, "%s %s up=%t %s%s\n", s.Service, r.Server, r.Up, r.Detail, more)
			}
			if s.Kept > 0 {
				fmt.Fprintf(&b, "%s %s\n", s.Service, s)
			}
		}
		for _, c := range append(d.e.Conditions(d.now), d.s.Conditions(d.now)...) {
			fmt.Fprintf(&b, "! %s %s: %s -> %s (critical %t, for %v)\n", c.Kind, c.Subject, c.Text, c.Todo,
				c.Critical,
				d.now-c.SinceAt)
		}
		return b.String()
	case "shutdown":
		d.e.Step(d.now, Shutdown{})
		d.s.Step(d.now, Shutdown{})
	default:
		td.Fatalf(t, "unknown verb %s", td.Cmd)
	}
	d.drain(&b)
	return b.String()
}
