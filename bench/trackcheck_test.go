package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// trackedCheck is one instance beside a vrrp_script, which runs only if the instance tracks it. keepalived 2.2.7
// has no interval below a second.
const trackedCheck = `global_defs {
    script_user root
}
vrrp_script web {
    %s
    interval 1
    fall 2
}
vrrp_instance WEB {
    interface eth0
    virtual_router_id 52
    virtual_ipaddress {
        ` + vip + `/24
    }
    %s
}
`

// BenchmarkTrackedCheck compares a built-in HTTP_GET with keepalived running curl as a vrrp_script. The checks cost
// what a daemon and its children use beyond a second daemon that tracks nothing.
func BenchmarkTrackedCheck(b *testing.B) {
	testenv.Need(b, "curl")
	curl, _ := testenv.Find("curl")
	checks := [2]string{
		fmt.Sprintf("HTTP_GET {\n connect_port %d\n url { path / }\n }", httpPort),
		fmt.Sprintf(`script "%s -fs -o /dev/null http://127.0.0.1:%d/"`, curl, httpPort),
	}
	rows := []row{{what: "tracked HTTP check, built in against curl: CPU per check", unit: "us", most: 0.08},
		{what: "tracked HTTP check: CPU of the whole daemon per second", unit: "us"}}
	const seconds = 20
	var wg sync.WaitGroup
	for who, d := range []daemon{ours, peer} {
		start := func(id, track string) *checking {
			named := daemon{d.name, func(conf, _ string) []string { return d.argv(conf, id) }} // its own run directory
			k := newChecking(b, named, checked{})
			k.try(os.WriteFile(k.conf, fmt.Appendf(nil, trackedCheck, checks[who], track), 0o644))
			k.start("a")
			return k
		}
		k, idle := start("tracking", "track_script {\n web\n }"), start("idle", "")
		wg.Go(func() {
			k.holds("a", 15*time.Second)
			time.Sleep(10 * time.Second) // past the announcements and the cleanup after start
			for range *rounds {
				n, used, base := k.connects(), k.usedWithChildren("a"), idle.usedWithChildren("a")
				time.Sleep(seconds * time.Second)
				n, used, base = k.connects()-n, k.usedWithChildren("a")-used, idle.usedWithChildren("a")-base
				k.holds("a", 0)
				idle.holds("a", 0)
				rows[0].got[who] = append(rows[0].got[who], ms(used-base)*1000/float64(n))
				rows[1].got[who] = append(rows[1].got[who], ms(used)*1000/seconds)
			}
		})
	}
	wg.Wait()
	judge(b, rows)
}

// usedWithChildren is the CPU time of a host's daemon, including the children that have ended.
func (p *pair) usedWithChildren(host string) (sum time.Duration) {
	p.Helper()
	const tick = 10 * time.Millisecond // USER_HZ
	list, err := p.lab.Host(host).Processes()
	p.try(err)
	for _, q := range list {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", q.PID))
		name, stat, _ := strings.Cut(string(text), ") ")
		if err != nil || strings.HasSuffix(name, "(curl") { // it counts when it has ended
			continue
		}
		sum += clockOf(p, q.PID)
		for _, field := range strings.Fields(stat)[13:15] { // cutime and cstime in proc_pid_stat(5)
			n, err := strconv.Atoi(field)
			p.try(err)
			sum += time.Duration(n) * tick
		}
	}
	return sum
}
