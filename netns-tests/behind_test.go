package netnstests

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A backup whose cluster port is closed lives on and hears adverts. A push that adds an address
// passes it by, and it does not take the owner for a stranger, also after its vrrp worker has begun
// anew without the cluster.
func TestPushPastAClosedPort(t *testing.T) {
	testenv.Need(t, "iptables")
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3")
	directors := []string{"d1", "d2", "d3"}
	w.form(directors...)
	conf := `vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 120
    @d3 priority 100
    version 3
    advert_int 0.2
    virtual_ipaddress {
        192.168.2.240/24
    }
}
`
	w.ctl("d1", "push", w.write("one.conf", conf))
	w.owned(10*time.Second, "d1", vip, directors...)
	w.eventually(15*time.Second, "d3 knows the others", func() string {
		b, err := os.ReadFile(filepath.Join(w.stateDir("d3"), "generations", "neighbours.json"))
		if !strings.Contains(string(b), `"sources":["192.168.2.210"]`) {
			return fmt.Sprintf("%s %v", b, err)
		}
		return ""
	})
	for _, port := range []string{"--dport", "--sport"} {
		w.sh("d3", "iptables -w -A INPUT -i eth0 -p tcp "+port+" "+clusterPort+" -j DROP")
	}
	two := strings.Replace(conf, "192.168.2.240/24", "192.168.2.240/24\n        192.168.2.241/24", 1)
	if r := w.tryCtl("d1", "push", w.write("two.conf", two)); !strings.Contains(r.String(), "d3") {
		t.Errorf("push says nothing of d3: %v", r)
	}
	w.runs(2, "d1", "d2")
	w.steady(3*time.Second, "d1", vip, directors...)
	says := func() {
		t.Helper()
		w.eventually(20*time.Second, "d3 says that it is behind", func() string {
			if out := w.ctl("d3", "status"); !strings.Contains(out,
				"d1 (192.168.2.210) advertises a different VIP list") {
				return out
			}
			return ""
		})
	}
	says()
	if err := syscall.Kill(w.worker("d3", "vrrp", nil), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	w.steady(5*time.Second, "d1", vip, directors...)
	says()
	w.sh("d3", "iptables -w -F INPUT")
	w.runs(2, directors...)
	w.steady(2*time.Second, "d1", vip, directors...)
}
