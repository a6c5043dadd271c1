package config_test

import (
	"fmt"
	"strings"
	"testing"

	"quorate/config"
	"quorate/config/diff"
)

// Each of these lines has an effect, shows in a diff, and survives an import and the way back to keepalived.
func TestNewerKeywordsAreCarried(t *testing.T) {
	const form = "global_defs {\n%s\n}\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 1\npriority 100\n" +
		"nopreempt\n%s\nvirtual_ipaddress {\n192.0.2.1\n}\n}\n"
	parse := func(text string) *config.Config {
		all, ds := config.Render("k", config.Files{"k": text}, []string{"d1"})
		if ds.HasErrors() || strings.Contains(ds.Text(nil), "no effect") {
			t.Fatalf("%s%s", text, ds.Text(nil))
		}
		return all["d1"]
	}
	plain := fmt.Sprintf(form, "", "")
	for _, lines := range [][2]string{{"vrrp_delay_after_boot 15.5"}, {"fifo_write_vrrp_states_on_reload"}, {"lvs_flush"},
		{"lvs_flush_on_stop"}, {"lvs_flush_on_stop VS"}, {"state_dump_file /run/keepalived/state"}, {"json_version 2"},
		{1: "unicast_fault_no_peer"}, {1: "timer_expired_backup"}, {1: "timer_expired_backup 90"}} {
		line, text := lines[0]+lines[1], fmt.Sprintf(form, lines[0], lines[1])
		want := parse(text)
		if changes := diff.Of(parse(plain), want); len(changes) != 1 || changes[0].Field != strings.Fields(line)[0] {
			t.Errorf("%s: the diff is %v", line, changes)
		}
		merged, _ := config.Merge("k", []string{"d1", "d2"}, map[string]string{"d1": "k", "d2": "k"},
			func(node string) config.Source {
				return config.Files{"k": map[string]string{"d1": text, "d2": plain}[node]}
			})
		back, _, _ := config.ForKeepalived("k", config.Files{"k": merged}, config.Options{ConfigID: "d1"}, "/etc")
		if changes := diff.Of(want, parse(back)); len(changes) > 0 {
			t.Errorf("%s: lost %v in\n%s", line, changes, back)
		}
	}
}

// A director that unicast_fault_no_peer keeps in FAULT does not use multicast, so it cannot become a second owner.
func TestNoPeerOnOneDirector(t *testing.T) {
	const text = "vrrp_instance V {\ninterface eth0\nvirtual_router_id 1\npriority 100\nunicast_fault_no_peer\n" +
		"unicast_peer {\n@d1 192.0.2.2\n}\nvirtual_ipaddress {\n192.0.2.9\n}\n}\n"
	_, ds := config.Render("k", config.Files{"k": text}, []string{"d1", "d2"})
	if got := ds.Text(nil); ds.HasErrors() || strings.Contains(got, "multicast") || !strings.Contains(got, "stays in FAULT") {
		t.Error(got)
	}
}
