package netnstests

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A status lists 20 services with 16 real servers each. Notifications cover all of them. Meanwhile the
// VIP has two owners, and the one that was MASTER throughout keeps it.
func TestAlertsOfLargePoolAndSplitBrain(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	const servers, services, firstPort = 80, 30, 9000
	w := newWorld(t, "d1", "d2", "d3", "client")
	directors := []string{"d1", "d2", "d3"}
	box := w.hook("client")
	var listeners []net.Listener
	for k := range servers {
		ln, err := w.lab.Host("client").Listen("tcp4", fmt.Sprint(":", firstPort+k))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = ln.Close() })
		go func() {
			for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
				_ = c.Close()
			}
		}()
		listeners = append(listeners, ln)
	}
	conf := `cluster {
    takeover vrrp
    webhook json http://` + addresses["client"] + `:8080 severity info
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress { ` + vip.String() + ` }
}
`
	// The first service has all servers. Each of the others has the first and the last one.
	for n := range services {
		conf += fmt.Sprintf("virtual_server %v %d {\n lb_algo rr\n lb_kind NAT\n protocol TCP\n delay_loop 2\n", vip, 80+n)
		for k := range servers {
			if n == 0 || k == 0 || k == servers-1 {
				conf += fmt.Sprintf(" real_server %s %d {\n  TCP_CHECK {\n   retry 0\n  }\n }\n", addresses["client"], firstPort+k)
			}
		}
		conf += "}\n"
	}
	w.form(directors...)
	w.ctl("d1", "push", w.write("k.conf", conf))

	// A notification may wait a minute for the rate limit.
	expect := func(down int, owner string) {
		t.Helper()
		w.eventually(100*time.Second, fmt.Sprintf("%d servers are reported down, and the VIP %s", down, owner), func() string {
			open, lastMove := map[string]bool{}, ""
			for _, m := range box.all() {
				for _, a := range m.Alerts {
					switch {
					case a.Kind == "moved":
						lastMove = a.What
					case a.Kind == "server" && a.Over:
						t.Fatalf("%s is reported as recovered", a.Key)
					case a.Kind == "server":
						open[a.Key] = true
					}
				}
			}
			if len(open) != down || !strings.Contains(lastMove, owner) {
				return fmt.Sprintf("%d are, and the VIP %s", len(open), lastMove)
			}
			return ""
		})
	}
	fail := func(list []net.Listener) {
		for _, ln := range list {
			_ = ln.Close()
		}
	}
	expect(0, "is now owned by d1")
	w.drops("iifname d1 ip protocol 112")
	fail(listeners[:40])
	expect(40+services-1, "(split brain): d1 + d2")
	w.drops()
	fail(listeners[40:79])
	expect(79+services-1, "single owner: d1")
}
