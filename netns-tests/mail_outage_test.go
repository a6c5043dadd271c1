package netnstests

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// outageConf has keepalived's usual mail settings, and a check that fails on both directors while a file exists.
const outageConf = `global_defs {
    notification_email { ops@example.com }
    notification_email_from lb@example.com
    smtp_server %s
    %s
}
vrrp_script up {
    script "/usr/bin/test ! -e %s"
    interval 0.2
}
vrrp_instance V {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    track_script { up }
    virtual_ipaddress { 192.168.2.240/24 }
}
`

// mailsWith returns the bodies that mailServer has accepted and that have a text, oldest first.
func (w *world) mailsWith(text string) (bodies []string) {
	files, _ := filepath.Glob(filepath.Join(w.dir, "spool/input/*-D"))
	for _, f := range files {
		if body := strings.ReplaceAll(string(readFile(w, f)), "=\n", ""); strings.Contains(body, text) {
			bodies = append(bodies, body)
		}
	}
	return bodies
}

// A VIP without an owner causes one mail, and the end of the outage another, with or without smtp_alert.
func TestOutageIsMailed(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{"usual settings": "", "smtp_alert": "smtp_alert"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, "exim4")
			w := newWorld(t, "d1", "d2", "client")
			mails := w.mailServer("client")
			w.form("d1", "d2")
			conf := w.write("k.conf", fmt.Sprintf(outageConf, addresses["client"], line, w.dir+"/down"))
			w.prints("d1", "push --watch 0 --strict "+conf, 0, "k.conf:16:", "[shared-fault]")
			w.owned(15*time.Second, "d1", vip, "d1", "d2")
			await := func(n int) {
				w.eventually(20*time.Second, fmt.Sprint(n, " mails about the outage"), func() string {
					return either(len(w.mailsWith("NO OWNER")) >= n, "", fmt.Sprintf("there are %q", mails()))
				})
			}
			down := w.write("down", "")
			await(1)
			w.check(os.Remove(down))
			await(2)
			all := w.mailsWith("NO OWNER")
			if len(all) != 2 || strings.Contains(all[0], "resolved") || !strings.Contains(all[1], "resolved") {
				t.Errorf("want the outage and its end, got %q", all)
			}
		})
	}
}
