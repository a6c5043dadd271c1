package hostconf

import (
	"strings"
	"testing"
)

// A push cannot put a line into the host's file that keepalived would read differently. The host's own lines stay.
func TestTwoReadings(t *testing.T) {
	for lines, trustedIfOwn := range map[string]bool{
		"# " + strings.Repeat("x", 1021) + "startup_script /bin/evil": true,
		`router_id "a\" # " } global_defs { startup_script /bin/evil`: true,
		`startup_script "</dev/null;/bin/evil"`:                       true,
		`startup_script tmp/evil`:                                     true,
		"notify_fifo /etc/nologin\nnotify_fifo /run/keepalived/fifo":  false,
		"startup_script /bin/true\nscript_user nobody":                false,
	} {
		text := "global_defs {\n" + lines + "\n}\n"
		if found := TwoReadings(text, "global_defs {\n}\n"); len(found) != 1 || !found.HasErrors() {
			t.Errorf("%.80s: %v", lines, found)
		}
		if found := TwoReadings(text, text); found.HasErrors() == trustedIfOwn {
			t.Errorf("%.80s, in the host's file: %v", lines, found)
		}
	}
	const plain = "# C:\\ # path\nglobal_defs {\nscript_user nobody\nstartup_script \"/bin/sh -c 'a b'\" # why\n}\n"
	if found := TwoReadings(plain, ""); len(found) > 0 {
		t.Error(found)
	}
}
