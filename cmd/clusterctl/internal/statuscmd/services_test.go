package statuscmd

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/checker"
	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	nodes "quorate/node"
)

// TestServicesGolden shows the services of a machine that runs a configuration, with a kernel in
// memory behind it.
//
//	conf                        runs the keepalived.conf below
//	probe ID ok|fail TEXT       a check's answer; "_" in the ID stands for a blank
//	order SERVER=drain          what an operator says
//	services [PATTERN] [down] [rate|stats|wide] [here=ADDRESS] [tty]    prints the table; every server has 7 active and 3 inactive connections
func TestServicesGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/services", func(t *testing.T, path string) {
		m, kernel := nodes.NewServices(), ipvstest.New(nil)
		now := time.Duration(0)
		step := func(ev nodes.Event) {
			m.Step(now, ev)
			for again := true; again; {
				again = false
				for _, a := range m.Ready() {
					switch a := a.(type) {
					case nodes.ReadTable:
						table, _ := kernel.Table()
						m.Step(now, nodes.TableRead{Table: table})
						again = true
					case nodes.ApplyOps:
						if err := kernel.Apply(a.Ops); err != nil {
							t.Fatal(err)
						}
					}
				}
			}
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "conf":
				c, ds := config.Parse("test.conf", config.Files{"test.conf": d.Input},
					config.Options{ConfigID: "d1"})
				if ds.HasErrors() {
					d.Fatalf(t, "%v", ds)
				}
				step(nodes.Configure{Config: c, Generation: 1})
			case "probe":
				text := strings.TrimSpace(strings.Join(strings.Fields(d.CmdArgs[1].String()), " "))
				now += time.Minute
				step(nodes.Tick{})
				step(nodes.ProbeResult{ID: nodes.ProbeID(strings.ReplaceAll(d.CmdArgs[0].Key, "_", " ")),
					Result: checker.Result{OK: text == "ok", Detail: d.Input}})
			case "order":
				step(nodes.ServerOrders{List: []nodes.ServerOrder{{Server: d.CmdArgs[0].Key,
					Mode: d.CmdArgs[0].Vals[0],
					By:   "root@d1", Why: "kernel update", Time: apitest.Now}}})
			case "services":
				return showTestServices(m, kernel, now, d)
			default:
				d.Fatalf(t, "unknown verb %s", d.Cmd)
			}
			return ""
		})
	})
}

func showTestServices(m *nodes.Services, kernel *ipvstest.Memory, now time.Duration,
	d *datadriven.TestData) string {
	v := serviceView{columns: columns{conns: true}, now: apitest.Now}
	var q nodes.ServiceQuery
	var here netip.Addr
	for _, a := range d.CmdArgs {
		switch a.Key {
		case "down":
			q.Down = true
		case "rate":
			v.columns = columns{rates: true}
		case "stats":
			v.columns = columns{totals: true}
		case "wide":
			v.rates = true
		case "tty":
			v.relative = true
		case "here":
			here = netip.MustParseAddr(a.Vals[0])
		default:
			q.Match = strings.ReplaceAll(a.Key, "_", " ")
		}
	}
	p := m.Page(q, func(a netip.Addr) bool { return a == here })
	table, _ := kernel.Entries(p.Keys())
	for i := range table {
		table[i].Service.Stats = &ipvs.Stats{Traffic: ipvs.Traffic{Conns: 1234567890, PacketsIn: 99999999,
			BytesIn: 123456789012}, Rates: ipvs.Traffic{Conns: 312, PacketsIn: 2000, BytesIn: 4100000}}
		for k := range table[i].Destinations {
			x := &table[i].Destinations[k]
			x.ActiveConns, x.InactiveConns = 7, 3
			x.Stats = &ipvs.Stats{Traffic: ipvs.Traffic{Conns: 400}, Rates: ipvs.Traffic{Conns: 104}}
		}
	}
	p.Read(table)
	var b strings.Builder
	v.head(&b)
	for _, s := range p.Services {
		for k := range s.Servers {
			if r := &s.Servers[k]; !r.Sorry {
				r.Since = apitest.Now.Add(r.ChangedAt - now)
			}
		}
		v.service(&b, api.Service{ServiceDetail: s, On: "d1"})
	}
	return b.String()
}
