package config

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

func timingInstance(name string, vrid int, vips, more string) string {
	return fmt.Sprintf("vrrp_instance %s {\n interface eth0\n virtual_router_id %d\n virtual_ipaddress {\n %s\n }\n%s\n}\n",
		name, vrid, vips, more)
}

func timingService(what, body string) string {
	return "virtual_server " + what + " {\n protocol TCP\n" + body + "\n}\n"
}

// timings reads a file in every mode, and fails unless all modes agree on every instance.
func timings(t *testing.T, text string) (*Config, Diagnostics) {
	t.Helper()
	src := Files{"k": text}
	cfg, ds := Parse("k", src, Options{})
	if ds.HasErrors() {
		return nil, ds
	}
	memo := new(Memo)
	var kept []*Config // a Memo holds services weakly
	for _, opt := range []Options{{NoServices: true}, {Outline: true}, {Memo: memo}, {Memo: memo}} {
		other, _ := Parse("k", src, opt)
		kept = append(kept, other)
		for _, i := range cfg.Instances {
			if got, want := kept[len(kept)-1].Timing(i), cfg.Timing(i); got != want {
				t.Fatalf("%s with %+v: %#v, want %#v\n%s", i.Name, opt, got, want, text)
			}
		}
	}
	return cfg, ds
}

func TestTiming(t *testing.T) {
	const (
		fast   = 300 * time.Millisecond
		server = " real_server 10.1.0.9 80 {\n }"
		synced = "virtual servers with connection sync"
	)
	a := func(more string) string { return timingInstance("A", 1, "10.0.0.1/24", more) }
	gateway := func(more string) string { return timingInstance("B", 2, "10.1.0.1/24", more) }
	group := func(more string) string { return "vrrp_sync_group G {\n group {\n A\n B\n }\n" + more + "\n}\n" }
	cluster := func(lines string) string { return "cluster {\n" + lines + "\n}\n" }
	web := timingService("10.0.0.1 80", server)
	pool := "virtual_server_group P {\n 10.0.0.1-5 80\n}\n"
	for name, tt := range map[string]struct {
		text string
		want time.Duration // for A
		why  string
		code string // of an expected finding
	}{
		"plain VIP":        {a(""), 0, "no VIP has a virtual server", ""},
		"LVS":              {a("") + web, fast, synced, ""},
		"service first":    {web + a(""), fast, synced, ""},
		"excluded VIP":     {a("virtual_ipaddress_excluded {\n 10.0.0.2\n}") + web, 0, "10.0.0.2 has no", ""},
		"notify":           {a("notify_backup /bin/true") + web, 0, "notify script", ""},
		"nopreempt":        {a("nopreempt") + web, 0, "nopreempt", ""},
		"fifo":             {"global_defs {\n notify_fifo /run/f\n}\n" + a("") + web, 0, "notify_fifo", ""},
		"vrrp fifo":        {"global_defs {\n vrrp_notify_fifo /run/f\n}\n" + a("") + web, 0, "vrrp_notify_fifo", ""},
		"lvs fifo":         {"global_defs {\n lvs_notify_fifo /run/f\n}\n" + a("") + web, fast, synced, ""},
		"kernel sync":      {"global_defs {\n lvs_sync_daemon eth0\n}\n" + a("") + web, 0, "lvs_sync_daemon", ""},
		"flows off":        {a("") + web + cluster("flows off"), 0, "flows off", ""},
		"peer":             {a("") + web + cluster("peer 10.0.0.9"), 0, "peer", ""},
		"quorum":           {a("") + web + cluster("takeover quorum A"), 0, "takeover quorum", ""},
		"short adverts":    {a("version 3\nadvert_int 0.1") + web, 0, "advert_int 0.1", ""},
		"range":            {a("") + pool + timingService("group P", server), fast, synced, ""},
		"unused range":     {a("") + pool, 0, "no VIP", ""},
		"fwmark":           {a("") + timingService("fwmark 1", server), 0, "set dead_interval 0.3", ""},
		"NAT gateway":      {a("") + gateway("") + group("") + web, fast, synced, ""},
		"DR has none":      {a("") + gateway("") + group("") + timingService("10.0.0.1 80", server+"\nlb_kind DR"), 0, "10.1.0.1 has no", ""},
		"gateway alone":    {timingInstance("A", 1, "10.1.0.1/24", "") + web, 0, "no VIP", ""},
		"group script":     {a("") + gateway("") + group("notify /bin/true") + web, 0, "sync group G", ""},
		"member script":    {a("") + gateway("notify /bin/true") + group("") + web, 0, "B in sync group G", ""},
		"member at 0":      {a("") + gateway("") + group("") + web + cluster("dead_interval 0 B"), 0, "B in sync group G", ""},
		"split group":      {a("") + gateway("") + group("") + cluster("dead_interval 1 A"), time.Second, "is set", "group-timing"},
		"explicit":         {a("nopreempt") + cluster("dead_interval 0.50"), time.Second / 2, "dead_interval 0.5 is set", ""},
		"named wins":       {a("") + web + cluster("dead_interval auto A\ndead_interval 0"), fast, synced, ""},
		"other named":      {a("") + gateway("") + cluster("dead_interval 1 B"), 0, "no VIP", ""},
		"explicit, peer":   {a("") + cluster("dead_interval 1 A\npeer 10.0.0.9"), 0, "peer", "ignored"},
		"explicit, slow":   {a("") + cluster("dead_interval 4"), 0, "no faster", ""},
		"unknown instance": {a("") + cluster("dead_interval 1 X"), 0, "no VIP", "unknown-instance"},
		"advice":           {a("notify_master /bin/true") + cluster("dead_interval 1"), time.Second, "is set", "notify-fast-takeover"},
		"group advice":     {a("") + gateway("") + group("notify_master /bin/true") + cluster("dead_interval 1"), time.Second, "is set", "notify-fast-takeover"},
		"advice taken":     {a("notify_master /bin/true\nnotify_master_rx_lower_pri /bin/true") + cluster("dead_interval 1"), time.Second, "is set", ""},
		"mixed families":   {a("") + timingService("10.0.0.1 80", "lb_kind TUN\nreal_server fd00::1 80 {\n}"), 0, "mixes", ""},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, ds := timings(t, tt.text)
			if cfg == nil {
				t.Fatal(ds.Text(nil))
			}
			i := cfg.Instances[0]
			if got := cfg.Timing(i); got.DeadInterval != tt.want || !strings.Contains(got.Why, tt.why) {
				t.Errorf("got %#v, want %v because %q", got, tt.want, tt.why)
			}
			if got := cfg.WithoutCluster().Timing(i); got.DeadInterval != 0 {
				t.Errorf("standalone: %#v", got)
			}
			for _, code := range []string{"group-timing", "notify-fast-takeover", "unknown-instance", "ignored"} {
				if n := strings.Count(ds.Text(nil), "["+code+"]"); (n == 1) != (code == tt.code) && code != "ignored" ||
					n == 0 && code == tt.code {
					t.Errorf("%d findings of %s:\n%s", n, code, ds.Text(nil))
				}
			}
		})
	}
}

// The scanner of Options.Outline must agree with the parser however a block is laid out.
func TestTimingInAnyLayout(t *testing.T) {
	testenv.Heavy(t)
	pieces := []string{"lb_kind DR", "lvs_method NAT", "lb_algo rr lb_kind DR", "sorry_server 10.1.0.7 80",
		"real_server 10.1.0.9 80 {\n}", "real_server 10.1.0.9 80 {\nlb_kind DR\n}", "real_server 10.2.0.9 80 { weight 1 }",
		"real_server 10.1.0.8 80\n{\nTCP_CHECK {\n}\nlvs_method NAT\n}", "real_server 10.1.0.6 80 { lb_kind TUN }",
		"real_server 10.1.0.5 80", "real_server fd00::1 80 {\nlb_kind TUN\n}"}
	separators := []string{"\n", "\n", "\n", "\n", "\n\t", "\r\n", " ", ""}
	valid := 0
	for _, seed := range seeds(4000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var block strings.Builder
		lines := []string{"virtual_server 10.0.0.1 80 {"}
		for range 1 + rng.IntN(4) {
			lines = append(lines, strings.Split(pieces[rng.IntN(len(pieces))], "\n")...)
		}
		for _, line := range lines {
			block.WriteString(line + separators[rng.IntN(len(separators))])
		}
		if cfg, _ := timings(t, timingInstance("A", 1, "10.0.0.1/24\n10.1.0.1/24", "")+block.String()+"}\n"); cfg != nil {
			valid++
		}
	}
	if valid < 500 {
		t.Errorf("only %d files were valid", valid)
	}
}
