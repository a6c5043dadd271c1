package keepalived

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/agentx"
)

// walked are variables as snmpwalk -On prints them, without what all begin with.
func walked(list []agentx.Var) (out []string) {
	for _, v := range list {
		name := strings.Trim(strings.ReplaceAll(fmt.Sprint(v.Name[len(MIBCheck)-1:]), " ", "."), "[]")
		value := fmt.Sprint(v.Number)
		if v.Type == agentx.String {
			value = fmt.Sprintf("%q", v.Text)
		}
		out = append(out, name+"="+value)
	}
	return out
}

// Virtual and real servers have the numbers that KEEPALIVED-MIB gives to their words, in the rows
// in which keepalived has them.
func TestCheckTables(t *testing.T) {
	c, ds := config.Parse("k", config.Files{"k": `virtual_server 10.0.0.1 80 {
 lb_algo wlc
 lb_kind TUN
 protocol UDP
 persistence_timeout 60
 real_server 10.0.1.1 81 {
 }
 sorry_server 10.0.1.9 80
}
virtual_server fwmark 7 {
 real_server 10.0.1.1 81 {
 }
}`}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	stats := ipvs.Stats{Traffic: ipvs.Traffic{Conns: 5, BytesIn: 6, BytesOut: 7},
		Rates: ipvs.Traffic{Conns: 8}}
	got := walked(CheckVars(c, []node.ServiceDetail{
		{ServiceStatus: node.ServiceStatus{Service: "fwmark 7", Scheduler: "rr", Forward: "DR", Total: 1, Quorum: 1, Lost: true}},
		{ServiceStatus: node.ServiceStatus{Service: "udp 10.0.0.1:80", Scheduler: "wlc", Forward: "TUN", Up: 1, Total: 1,
			Quorum: 1, Servers: []node.RealServerStatus{
				{Server: "10.0.1.1:81", Weight: 3, Up: true, Kernel: &node.KernelServer{Active: 1, Inactive: 2, Stats: stats}},
				{Server: "10.0.1.9:80", Sorry: true}}},
			Fronts: []node.KernelService{{Stats: stats}}}}))
	want := strings.Fields(`3.3.1.2.1=2 3.3.1.2.2=1 3.3.1.4.2=7 3.3.1.5.1=1 3.3.1.6.1="\n\x00\x00\x01" 3.3.1.7.1=80
 3.3.1.8.1=2 3.3.1.9.1=4 3.3.1.9.2=1 3.3.1.10.1=3 3.3.1.10.2=2 3.3.1.11.1=1 3.3.1.11.2=2
 3.3.1.13.1=1 3.3.1.13.2=2 3.3.1.20.1=1 3.3.1.20.2=1 3.3.1.21.1=1 3.3.1.21.2=0 3.3.1.22.1=1 3.3.1.22.2=1
 3.3.1.23.1=1 3.3.1.23.2=2 3.3.1.27.1=5 3.3.1.30.1=6 3.3.1.31.1=7 3.3.1.32.1=8
 3.4.1.2.1.1=2 3.4.1.2.1.2=1 3.4.1.3.1.1=1 3.4.1.3.1.2=1 3.4.1.4.1.1="\n\x00\x01\t" 3.4.1.4.1.2="\n\x00\x01\x01"
 3.4.1.5.1.1=80 3.4.1.5.1.2=81 3.4.1.6.1.2=1 3.4.1.7.1.2=3 3.4.1.14.1.2=5 3.4.1.15.1.2=1 3.4.1.16.1.2=2
 3.4.1.17.1.2=0 3.4.1.20.1.2=6 3.4.1.21.1.2=7 3.4.1.22.1.2=8`)
	if !slices.Equal(got, want) {
		t.Errorf("got %s\nwant %s", strings.Join(got, " "), strings.Join(want, " "))
	}
}

// Traps name the server, its service by what that is, and what is left of it.
func TestCheckTraps(t *testing.T) {
	g := &config.Global{RouterID: config.Value[string]{V: "lb1"}}
	for _, tt := range []struct {
		n    node.Notify
		want string
	}{
		{node.Notify{Kind: "RS", Name: "[10.0.1.1]:tcp:81", Of: "[10.0.0.1]:tcp:80", State: "DOWN", Up: 1, Total: 2},
			`[0 1] 3.4.1.3=1 3.4.1.4="\n\x00\x01\x01" 3.4.1.5=81 3.4.1.6=2 3.3.1.2=2 3.3.1.5=1 3.3.1.6="\n\x00\x00\x01" 3.3.1.7=80 3.3.1.8=1 3.3.1.21=1 3.3.1.20=2 1.2.0="lb1"`},
		{node.Notify{Kind: "VS", Name: "FWM 7", State: "UP", Up: 2, Total: 2, Quorum: 2},
			`[0 2] 3.3.1.2=1 3.3.1.4=7 3.3.1.8=2 3.3.1.23=1 3.3.1.22=2 3.3.1.21=2 3.3.1.20=2 1.2.0="lb1"`},
		{node.Notify{Kind: "VS", Name: "[web]", State: "DOWN", Total: 2, Quorum: 1},
			`[0 2] 3.3.1.2=3 3.3.1.3="web" 3.3.1.8=2 3.3.1.23=2 3.3.1.22=1 3.3.1.21=0 3.3.1.20=2 1.2.0="lb1"`},
	} {
		trap := CheckTrap(g, tt.n)
		if got := fmt.Sprint(trap.Name[len(MIBCheck)+1:], " ",
			strings.Join(walked(trap.Vars), " ")); got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
	}
}

func TestStopTrapHasStateShutdown(t *testing.T) {
	trap := VRRPTrap(&config.Config{}, node.Entry{Event: node.EventVRRPStop, Instance: "VI", From: "MASTER", To: "INIT"})
	if got := trap.Vars[1].Number; got != 5 {
		t.Errorf("the state is %d", got)
	}
}
