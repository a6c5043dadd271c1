package netstate

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/config"
)

// things reads lines as they stand in a configuration: addresses, and routes and rules behind that
// word.
func things(t testing.TB, lines string) []Thing {
	blocks := map[string]string{}
	for line := range strings.Lines(lines) {
		kind, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		if kind != "route" && kind != "rule" {
			kind, rest = "ipaddress", line
		}
		blocks[kind] += rest + "\n"
	}
	text := "vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n" +
		blocks["ipaddress"] +
		"}\n virtual_routes {\n" + blocks["route"] + "}\n virtual_rules {\n" + blocks["rule"] + "}\n}\n"
	c, diags := config.Parse("test.conf", config.Files{"test.conf": text}, config.Options{})
	if len(c.Instances) != 1 {
		t.Fatalf("%v", diags)
	}
	var out []Thing
	i := c.Instances[0]
	for _, a := range i.VIPs {
		dev := a.Dev
		if dev == "" {
			dev = "eth0"
		}
		out = append(out, Thing{Dev: dev, Address: a})
	}
	for k := range i.VirtualRoutes {
		out = append(out, Thing{Route: &i.VirtualRoutes[k]})
	}
	for k := range i.VirtualRules {
		out = append(out, Thing{Rule: &i.VirtualRules[k]})
	}
	return out
}

// TestGolden runs the text files in testdata. After every command the operations are printed as
// shell commands, with "and" only after the next one.
//
//	want OWNER [adopt] [leave]      input: all that an owner wants; leave: what it had besides stays
//	killed OWNER …                  the process is killed, and the next one hears what these owners held
//	interface NAME [back] had=(IP,…) has=(IP,…)
//	fail                            input: operations, as they were printed last, that were not carried out
//	look                            routes may have disappeared
//	at 1.5s                         time passes, with a tick at every deadline on the way
//	state
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s, now, last := New(), time.Duration(0), map[string]*Op{}
		owners := map[string]*Owner{}
		var ops []*Op // not given out
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string {
			var b strings.Builder
			print := func() {
				for _, op := range ops {
					if last[op.String()] = op; !op.Void {
						fmt.Fprintf(&b, "%s%s%s\n", op,
							map[bool]string{true: " # repair"}[len(op.Lost) > 0],
							map[bool]string{true: " # look"}[op.Look])
					}
				}
				ops = nil
				s.Begun()
			}
			owner := func(k int) *Owner {
				name := td.CmdArgs[k].Key
				if owners[name] == nil {
					owners[name] = &Owner{}
				}
				return owners[name]
			}
			switch td.Cmd {
			case "want":
				ev := Want{Owner: owner(0), Things: things(t, td.Input), Adopt: td.HasArg("adopt")}
				if td.HasArg("leave") {
					ev.Leave = ev.Owner.Held()
				}
				s.Step(now, ev)
			case "killed":
				s = New()
				for k := range td.CmdArgs {
					held := owner(k).Held()
					*owner(k) = Owner{}
					owner(k).Inherit(held...)
				}
			case "interface":
				ev := Interface{Name: td.CmdArgs[0].Key, Back: td.HasArg("back"), Had: map[netip.Addr]bool{},
					Has: map[netip.Addr]bool{}}
				for _, a := range td.CmdArgs[1:] {
					for _, v := range a.Vals {
						map[string]map[netip.Addr]bool{"had": ev.Had,
							"has": ev.Has}[a.Key][netip.MustParseAddr(v)] = true
					}
				}
				s.Step(now, ev)
			case "fail":
				for line := range strings.Lines(td.Input) {
					op, ok := last[strings.TrimSpace(line)]
					if !ok {
						td.Fatalf(t, "no such operation: %s", line)
					}
					s.Step(now, Failed{op})
				}
			case "look":
				s.Step(now, Look{})
			case "at":
				to, err := time.ParseDuration(td.CmdArgs[0].Key)
				if err != nil {
					td.Fatalf(t, "%v", err)
				}
				for at, ok := s.Deadline(); ok && at <= to; at, ok = s.Deadline() {
					now = at
					s.Step(now, Tick{})
					ops = append(ops, s.Ready()...)
					fmt.Fprintf(&b, "%v:\n", now)
					print()
				}
				now = to
			case "state":
				return s.String()
			default:
				td.Fatalf(t, "unknown command")
			}
			if ops = append(ops, s.Ready()...); !td.HasArg("and") {
				print()
			}
			return b.String()
		})
	})
}

// String prints what is known, a line each.
func (s *State) String() string {
	var b strings.Builder
	for _, e := range s.sorted(func(*entry) bool { return true }) {
		fmt.Fprintf(&b, "%s: there %t, failed %t, wanted by %d\n", e.Thing, e.there, e.failed, len(e.owners))
	}
	return b.String()
}
