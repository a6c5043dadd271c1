package node

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/cluster/holder"
	"quorate/config"
	"quorate/ipvs/ipvstest"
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
//	link eth0 up 192.168.2.210/24  (or down, or gone): what the host says of an interface; master=NAME: it is a port
//	cable eth0 in|out              the same of the interface that leads to all real servers
//	gateway [answers]              eth0 has a gateway, and it answers the last request
//	mute yes|no-route|no           sending adverts fails because of a firewall or a missing route, or works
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
//	table keepalived               input: the IPVS table that a keepalived on this host keeps
//	members d1 d2 d3               the directors of the cluster
//	says d2 [keep=10s]             what another one says of checks; a line of input: SERVER up|down [words]
//	conns SERVER n=N               the connections that the kernel counts there
//	missing                        answers ReadTable with "the kernel has no IPVS"
//	answer-reads                   from now on, every ReadTable is answered at once
//	status [since]                 what clusterctl status shows; since: and for how long
//	unreported                     the conditions whose start the driver has to log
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
	hasGateway    bool           // AskGateway is printed
	cables        bool           // WatchUplinks is printed
	uplinks       []netip.Addr   // its addresses
	told          string         // the last Publish
	question      uint64         // the last AskCaught
	doubt         uint64         // the last PeerQuery
	leases        holder.Holding // the last RememberLeases
	want          uint64         // the last WantLeases
	answers       []Event        // to an ApplyOps that failed, and to CountTable
	answersReads  bool
	links         map[string]Link         // as last told
	watch         map[string][]netip.Addr // Watch.Sources
	conf          *config.Config          // the last one
	orders        []ServerOrder           // the last ServerOrders
	kept          RememberServices        // the last one
}

// command is one directive of a golden file, with its output so far.
type command struct {
	*datadriven.TestData
	t     *testing.T
	out   strings.Builder
	query bool // it only reads, so pending actions are not printed
}

func (c *command) fatalf(format string, args ...any) {
	c.t.Helper()
	c.Fatalf(c.t, format, args...)
}

func (c *command) word(k int) string { return c.CmdArgs[k].Key }

func (c *command) arg(key, def string) string {
	for _, a := range c.CmdArgs {
		if a.Key == key && len(a.Vals) > 0 {
			return strings.Join(a.Vals, ",")
		}
	}
	return def
}

func (c *command) number(key string, def int) int {
	n, err := strconv.Atoi(c.arg(key, strconv.Itoa(def)))
	if err != nil {
		c.fatalf("%s: %v", key, err)
	}
	return n
}

func (d *director) run(t *testing.T, td *datadriven.TestData) string {
	c := &command{TestData: td, t: t}
	if !d.commonVerb(c) && !d.electorVerb(c) && !d.clusterVerb(c) && !d.balancerVerb(c) {
		c.fatalf("unknown verb %s", c.Cmd)
	}
	if !c.query {
		d.drain(&c.out)
	}
	return c.out.String()
}

// commonVerb runs a command for both machines, and reports whether it knows the verb.
func (d *director) commonVerb(c *command) bool {
	switch c.Cmd {
	case "conf":
		// settings of the whole IPVS are printed, and what is said of connections
		d.tuned = d.tuned || c.HasArg("tuned")
		d.cables = d.cables || c.HasArg("cables") // and the question for interfaces
		d.causes = d.causes || c.HasArg("causes") // entries are printed with what led to them
		ev := Configure{Config: d.parse(c.t, c.TestData), Generation: int64(c.number("generation", 1)),
			None: c.HasArg("none")}
		if c.HasArg("newcomer") {
			ev.Config.HoldNewcomer(config.OwnLines("test.conf", config.Files{"test.conf": c.Input}), "d4", 1)
		}
		if d.conf != nil {
			for _, x := range JudgeOrders(d.conf, ev.Config, d.orders) {
				fmt.Fprintf(&c.out, "%s\n", x)
			}
		}
		d.conf = ev.Config
		d.e.Step(d.now, ev)
		d.s.Step(d.now, ev)
	case "shared":
		ev := Shared{With: map[string]string{"yes": "keepalived (pid 42)"}[c.CmdArgs[0].Key]}
		d.e.Step(d.now, ev)
		d.s.Step(d.now, ev)
	case "at":
		to, err := time.ParseDuration(c.word(0))
		if err != nil {
			c.fatalf("%v", err)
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
			d.drain(&c.out)
		}
		d.now = to
	case "sleep":
		to, err := time.ParseDuration(c.word(0))
		if err != nil {
			c.fatalf("%v", err)
		}
		d.now = to
	case "file", "processes":
		n, err := strconv.Atoi(c.word(1))
		if err != nil {
			c.fatalf("%v", err)
		}
		if c.Cmd == "file" {
			d.e.Step(d.now, FileNumber{File: c.word(0), Number: n})
			d.s.Step(d.now, FileNumber{File: c.word(0), Number: n})
		} else {
			d.e.Step(d.now, ProcessCount{Process: c.word(0), Running: n})
		}
	case "bfd":
		ev := BFDSession{Name: c.word(0), Up: c.word(1) == "up", Why: map[bool]string{true: "up",
			false: "no packet received for 50ms"}[c.word(1) == "up"]}
		d.e.Step(d.now, ev)
		d.s.Step(d.now, ev)
	case "status":
		d.printStatus(&c.out, c.HasArg("since"))
		c.query = true
	case "unreported":
		for _, v := range d.e.Conditions(d.now) {
			if !v.Reported {
				fmt.Fprintf(&c.out, "%s remark=%t\n", v.Kind, v.Remark)
			}
		}
		c.query = true
	case "shutdown":
		d.e.Step(d.now, Shutdown{})
		d.s.Step(d.now, Shutdown{})
	default:
		return false
	}
	return true
}

func (d *director) printStatus(b *strings.Builder, since bool) {
	for _, i := range d.e.Status() {
		fmt.Fprintf(b, "%s %s priority %d/%d reason %s master %s", i.Name, i.State, i.Priority, i.Base,
			i.Reason,
			i.Master)
		if since {
			fmt.Fprintf(b, " for %v: %s", d.now-i.ChangedAt, i.Detail)
			for _, v := range i.Later {
				fmt.Fprintf(b, "; %s for %v", v.VIP, d.now-v.SinceAt)
			}
		}
		b.WriteString("\n")
		if s := i.SplitBrain; s != nil {
			fmt.Fprintf(b, "%s had a split brain with %s for %v, until %v\n", i.Name, s.With, s.Lasted, s.EndedAt)
		}
		if i.Lowered != "" {
			fmt.Fprintf(b, "%s could have %d: %s\n", i.Name, i.Best, i.Lowered)
		}
		if i.Beside != "" {
			fmt.Fprintf(b, "%s is owned by %s\n", i.Name, i.Beside)
		}
		if i.Peer {
			fmt.Fprintf(b, "%s is owned by a peer\n", i.Name)
		}
		if len(i.Rejected) > 0 {
			fmt.Fprintf(b, "%s rejected %v\n", i.Name, i.Rejected)
		}
	}
	services, _ := d.s.Status(nil)
	for _, s := range services {
		for _, r := range s.Servers {
			more := ""
			if r.Judged != "" {
				more = " (" + r.Judged + ")"
			}
			if since {
				more += fmt.Sprintf(" for %v", d.now-r.ChangedAt)
			}
			fmt.Fprintf(b, "%s %s up=%t %s%s\n", s.Service, r.Server, r.Up, r.Detail, more)
		}
		if s.Kept > 0 {
			fmt.Fprintf(b, "%s %s\n", s.Service, s)
		}
	}
	for _, c := range append(d.e.Conditions(d.now), d.s.Conditions(d.now)...) {
		fmt.Fprintf(b, "! %s %s: %s -> %s (critical %t, for %v)\n", c.Kind, c.Subject, c.Text, c.Todo,
			c.Critical,
			d.now-c.SinceAt)
	}
}
