package takeovercmd

import "testing"

// A keepalived that starts beside clusterd must not flush the table that serves clients, nor wait for the boot delay.
func TestHandBackStartsWithoutFlush(t *testing.T) {
	const text = "global_defs {\n    lvs_flush\n    lvs_flush_on_stop VS\n    vrrp_delay_after_boot 600\n    router_id a\n}\n"
	if got := withoutNotifications(text); got != "global_defs {\n    router_id a\n}\n" {
		t.Errorf("keepalived starts with\n%s", got)
	}
}
