package node

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
)

// TestSameBlocks proves that a machine which gets the same config.VirtualServer for every block
// that did not change does in all things what one does to which every block is new: after any
// configurations, results of checks, orders of operators, words of other directors, addresses that
// come and go, and changes to the kernel's table.
func TestSameBlocks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &reloads{T: t, blocks: map[string]*config.VirtualServer{}}
		for k := range w.by {
			w.by[k] = &director{e: NewElector(), s: NewServices(), kernel: ipvstest.New(nil)}
		}
		w.configure()
		t.Repeat(map[string]func(*rapid.T){
			"configure": func(*rapid.T) { w.configure() },
			"pass": func(t *rapid.T) {
				until := w.now + time.Duration(rapid.IntRange(1, 40).Draw(t, "tenths"))*time.Second/10
				for {
					at, ok := w.by[0].s.Deadline()
					if !ok || at > until {
						break
					}
					w.now = max(w.now, at)
					w.step(Tick{})
				}
				w.now = until
			},
			"answer": func(t *rapid.T) {
				if len(w.asked) == 0 {
					t.Skip("nothing is asked")
				}
				at := rapid.IntRange(0, len(w.asked)-1).Draw(t, "which")
				id := w.asked[at]
				w.asked = slices.Delete(w.asked, at, at+1)
				ok := rapid.Bool().Draw(t, "ok")
				r := checker.Result{OK: ok, Detail: fmt.Sprint(ok)}
				if ok && slices.ContainsFunc(sharedChecks(w.by[0].conf),
					func(c sharedCheck) bool { return c.probe == id && c.misc }) { // which may be missing
					r.Skipped = rapid.Bool().Draw(t, "skipped")
				}
				w.step(ProbeResult{ID: id, Result: r})
			},
			"file": func(t *rapid.T) {
				w.step(FileNumber{File: "f", Number: rapid.IntRange(0, 1).Draw(t, "number")})
			},
			"present": func(t *rapid.T) {
				ev := Present{}
				for k := range 4 {
					if rapid.Bool().Draw(t, "here") {
						ev.Addrs = append(ev.Addrs, netip.AddrFrom4([4]byte{192, 0, 2, byte(k)}))
					}
				}
				w.step(ev)
			},
			"order": func(t *rapid.T) {
				ev := ServerOrders{}
				for k := range 3 {
					if mode := rapid.SampledFrom([]string{"", "ready", "drain", "maint"}).Draw(t,
						"mode"); mode != "" {
						o := ServerOrder{Server: fmt.Sprintf("10.0.0.%d:80", k), Mode: mode, By: "root"}
						o.Time = time.Unix(int64(w.now), 0)
						o.Service = rapid.SampledFrom([]string{"", "group g tcp", "tcp 192.0.2.1:80", "tcp 192.0.2.2:80",
							"fwm 7"}).Draw(t, "of")
						ev.List = append(ev.List, o)
					}
				}
				w.step(ev)
			},
			"members": func(t *rapid.T) {
				names := []string{"d1", "d2", "d3", "d4"}
				w.step(Members{Self: "d1", Names: names[:rapid.IntRange(2, 4).Draw(t, "members")]})
			},
			"publish": func(t *rapid.T) {
				page := checker.Page{Keep: 5 * time.Second}
				for _, c := range sharedChecks(w.by[0].conf) {
					r := checker.PageResult{Check: c.id}
					r.Up = rapid.Bool().Draw(t, "up")
					page.Results = append(page.Results, r)
				}
				who := rapid.SampledFrom([]string{"d2", "d3"}).Draw(t, "member")
				w.step(Published{Member: who, Topic: "checks/0", Data: page.Encode()})
			},
			"meddle": func(t *rapid.T) {
				table, _ := w.by[0].kernel.Table()
				if len(table) == 0 {
					t.Skip("the table is empty")
				}
				e := rapid.SampledFrom(table).Draw(t, "service")
				for _, d := range w.by {
					_ = d.kernel.Apply([]ipvs.Op{{Kind: ipvs.DeleteService,
						Service: ipvs.Service{Key: e.Service.Key}}})
				}
			},
			"refuse": func(t *rapid.T) {
				bad := netip.AddrFrom4([4]byte{10, 0, 0, byte(rapid.IntRange(0, 8).Draw(t, "server"))})
				for _, d := range w.by {
					d.kernel.Fail = func(op ipvs.Op) error {
						if op.Destination.Addr == bad && op.Kind != ipvs.DeleteDestination {
							return syscall.EINVAL
						}
						return nil
					}
				}
			},
		})
	})
}

// reloads are two directors to which the same happens.
type reloads struct {
	*rapid.T
	now    time.Duration
	by     [2]*director // the first one gets the same blocks
	blocks map[string]*config.VirtualServer
	asked  []ProbeID
	global string // of the file
	group  string
	file   []string // the blocks
	gen    int64
}

// configure gives both the same file, in which little is other than before.
func (w *reloads) configure() {
	word := func(label string, of ...string) string { return rapid.SampledFrom(of).Draw(w.T, label) }
	if w.gen == 0 || rapid.IntRange(0, 9).Draw(w.T, "rest") == 0 {
		w.global = word("global", "", "", "global_defs {\n shared_checks 2\n}\n")
		w.group = "virtual_server_group g {\n 192.0.2." + word("group", "1", "1", "1-3") +
			" 80\n fwmark 7\n}\n"
	}
	for range rapid.IntRange(1, 3).Draw(w.T, "edits") {
		name := word("service", "192.0.2.0 80", "192.0.2.1 80", "192.0.2.2 80", "192.0.2.3 80", "fwmark 7",
			"group g")
		at := slices.IndexFunc(w.file, func(v string) bool {
			return strings.HasPrefix(v, "virtual_server "+name)
		})
		if at >= 0 && rapid.Bool().Draw(w.T, "goes") {
			w.file = slices.Delete(w.file, at, at+1)
			continue
		}
		if at >= 0 && rapid.Bool().Draw(w.T, "moves") {
			v := w.file[at]
			w.file = append(slices.Delete(w.file, at, at+1), v)
			continue
		}
		options := []string{"", "", " quorum 2\n hysteresis 1\n", " slow_start 5\n", " lb_algo rr\n",
			" owner_only\n", " alpha\n", " flap_damping 5\n", " panic_threshold 50\n",
			" sorry_server 10.0.0.9 80\n"}
		if strings.HasPrefix(name, "192") && name != "192.0.2.2 80" { // which is tracked
			options = append(options, " ha_suspend\n")
		}
		v := "virtual_server " + name + " {\n protocol TCP\n lb_kind NAT\n delay_loop 3\n"
		v += word("option", options...)
		for k := range rapid.IntRange(1, 3).Draw(w.T, "servers") {
			v += fmt.Sprintf(" real_server 10.0.0.%d 80 {\n%s%s }\n", k, word("weight", "", " weight 5\n"),
				word("check", "", " TCP_CHECK {\n }\n", " TCP_CHECK {\n }\n", " TCP_CHECK {\n retry 0\n }\n",
					" TCP_CHECK {\n }\n MISC_CHECK {\n misc_path /bin/true\n }\n",
					" FILE_CHECK {\n track_file f\n }\n"))
		}
		if v += "}\n"; at >= 0 {
			w.file[at] = v
		} else {
			w.file = slices.Insert(w.file, rapid.IntRange(0, len(w.file)).Draw(w.T, "place"), v)
		}
	}
	text := w.global + "track_file f {\n file /f\n weight 0\n}\n" + w.group + strings.Join(w.file, "") +
		"vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n 192.0.2.1\n }\n"
	if strings.Contains(text, "192.0.2.2 80 {") {
		text += " track_service {\n 192.0.2.2:80 weight -10\n }\n"
	}
	text += "}\n"
	w.gen++
	for k, d := range w.by {
		c, found := config.Parse("test.conf", config.Files{"test.conf": text}, config.Options{ConfigID: "d1"})
		if found.HasErrors() || len(c.VirtualServers) != len(w.file) {
			w.Fatalf("%s\n%v", text, found)
		}
		for n, v := range c.VirtualServers {
			if same := w.blocks[w.global+w.file[n]]; k == 0 && same != nil {
				c.VirtualServers[n] = same
			} else if k == 0 {
				w.blocks[w.global+w.file[n]] = v
			}
		}
		d.conf = c
		d.s.Step(w.now, Configure{Config: c, Generation: w.gen})
	}
	w.compare()
}

// step gives both an event.
func (w *reloads) step(ev Event) {
	for _, d := range w.by {
		d.s.Step(w.now, ev)
	}
	w.compare()
}

// compare carries out what both want, which must be the same, until they want nothing more.
func (w *reloads) compare() {
	var did [2][]string
	var answers [2][]Event
	for k, d := range w.by {
		for _, a := range d.s.Ready() {
			did[k] = append(did[k], d.text(a)...)
			if p, ok := a.(RunProbe); ok && k == 0 {
				w.asked = append(w.asked, p.ID)
			}
			if _, ok := a.(ReadTable); ok {
				table, _ := d.kernel.Table()
				answers[k] = append(answers[k], TableRead{Table: table})
			}
		}
		answers[k], d.answers = append(answers[k], d.answers...), nil
	}
	if diff := cmp.Diff(did[1], did[0]); diff != "" {
		w.Fatalf("at %v, + with the same blocks:\n%s", w.now, diff)
	}
	var state [2][]string
	for k, d := range w.by {
		due, waits := d.s.Deadline()
		rows, counts := d.s.Status(nil)
		var names []string
		for _, v := range d.s.Page(ServiceQuery{}, nil).Services {
			names = append(names, v.Service)
		}
		state[k] = append(names, fmt.Sprint("deadline ", due, waits), fmt.Sprintf("%+v", counts))
		for _, r := range rows {
			state[k] = append(state[k], fmt.Sprintf("%+v", r))
		}
		for _, c := range d.s.Conditions(w.now) {
			state[k] = append(state[k], fmt.Sprintf("%+v", c))
		}
	}
	if diff := cmp.Diff(state[1], state[0]); diff != "" {
		w.Fatalf("at %v, + with the same blocks:\n%s", w.now, diff)
	}
	for n := range max(len(answers[0]), len(answers[1])) {
		for k, d := range w.by {
			d.s.Step(w.now, answers[k][n])
		}
		w.compare()
	}
}
