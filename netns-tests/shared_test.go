package netnstests

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"quorate/node"
)

const sharedConf = `
global_defs {
    shared_checks 3
}
virtual_server 192.168.2.240 80 {
    delay_loop 1
    retry 1
    delay_before_retry 1
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 192.168.2.221 80 {
        TCP_CHECK {
            connect_timeout 1
        }
    }
    real_server 192.168.2.222 80 {
        TCP_CHECK {
            connect_timeout 1
        }
    }
}
`

// A director whose way to the real servers is cut keeps its pool, and status says who reaches them;
// when the others say that a server is gone it goes there too. One that hears nobody believes
// itself.
func TestSharedChecks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "d3", "rs1", "rs2")
	directors := []string{"d1", "d2", "d3"}
	stop := w.web("rs1")
	w.web("rs2")
	w.form(directors...)
	w.ctl("d1", "push", w.write("keepalived.conf", sharedConf))

	// pool is what a director says of the real servers: "+-" when the second is down, and why.
	pool := func(host string) (ups string, details []string) {
		var st struct {
			Nodes []struct {
				Name     string
				Services []node.ServiceStatus
			}
		}
		if err := json.Unmarshal([]byte(w.tryCtl("d1", "status", "-o", "json").out), &st); err != nil {
			t.Fatal(err)
		}
		for _, n := range st.Nodes {
			for _, s := range n.Services {
				for _, rs := range s.Servers {
					if n.Name == host {
						ups += map[bool]string{true: "+", false: "-"}[rs.Up]
						details = append(details, rs.Detail+" "+rs.Judged)
					}
				}
			}
		}
		return ups, details
	}
	all := func(what, want, detail string, times int, hosts ...string) {
		t.Helper()
		w.eventually(30*time.Second, what, func() string {
			for _, h := range hosts {
				if ups, details := pool(h); ups != want || strings.Count(strings.Join(details, "\n"), detail) < times {
					return fmt.Sprintf("%s: %s %q, want %s %d %q", h, ups, details, want, times, detail)
				}
			}
			return ""
		})
	}
	all("all is well", "++", "connected", 2, directors...)

	for _, rs := range []string{"rs1", "rs2"} {
		if out, err := w.lab.Host("d1").Command(w.ctx, "ip", "route", "add", "unreachable",
			addresses[rs]).CombinedOutput(); err != nil {
			t.Fatalf("%v %s", err, out)
		}
	}
	all("d1 says who reaches them", "++", "up on d2 d3, down on d1", 2, "d1")
	if r := w.tryCtl("d1", "probe", addresses["rs2"]); r.code != 1 ||
		!strings.Contains(r.out, "in service: up on d2 d3, down on d1") {
		t.Errorf("probe does not tell: %v", r)
	}
	w.eventually(30*time.Second, "status tells", func() string {
		if out := w.ctl("d2", "status"); !strings.Contains(out, "d1: real server ") ||
			!strings.Contains(out, "stays in service because other directors reach it") {
			return out
		}
		return ""
	})
	if out := w.tryCtl("d1", "events", "--since", "10m").out; strings.Contains(out, "check.down") ||
		!strings.Contains(out, "check.overruled") {
		t.Errorf("a pool has lost a server:\n%s", out)
	}

	stop()
	all("rs1 is gone", "-+", "refused", 1, directors...)

	w.kill("d2")
	w.kill("d3")
	all("d1 is alone", "--", "", 0, "d1")
}
