package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/sim/netns"
)

// members is a cluster of directors, made as an operator makes one.
type members struct {
	*checking
	names []string
	dir   string
}

func newMembers(b *testing.B, n int) *members {
	b.Helper()
	m := newDirectors(b, n, netns.Options{})
	for _, name := range m.names { // for health checks
		m.try(m.lab.Host(name).Do(func() error { return m.serve(tcpPort, m.hangUp) }))
	}
	return m
}

// newDirectors forms a cluster on hosts that run nothing else, like keepalived's.
func newDirectors(b *testing.B, n int, options netns.Options) *members {
	b.Helper()
	hosts, err := netns.New(options)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = hosts.Close() })
	m := &members{checking: &checking{pair: &pair{TB: b, daemon: ours, lab: hosts}}, dir: b.TempDir()}
	var directors []lab.Director
	for i := range n {
		name := fmt.Sprintf("d%d", i+1)
		m.names = append(m.names, name)
		h, err := hosts.AddHost(name, fmt.Sprintf("10.9.0.%d/24", i+1))
		m.try(err)
		m.try(h.Sysctl("net.ipv4.tcp_max_tw_buckets", "20000"))
		directors = append(directors, m.director(name))
	}
	_, err = lab.Form(context.Background(), lab.FormOptions{DefaultPolicy: true}, directors...)
	m.try(err)
	return m
}

func (m *members) director(name string) lab.Director {
	host := lab.Namespace{Host: m.lab.Host(name), Log: filepath.Join(m.dir, name+".log")}
	return lab.NewDirector(host, lab.ProgramsIn(os.Getenv(binEnv)), m.dir)
}

func (m *members) ctl(name string, args ...string) string {
	m.Helper()
	out, err := m.director(name).Ctl(m.Context(), args...)
	if err != nil {
		m.Fatalf("%v\n%s", err, out)
	}
	return out
}

// push returns how long it took until every director ran the file.
func (m *members) push(text string) time.Duration {
	m.Helper()
	file := filepath.Join(m.dir, "keepalived.conf")
	m.try(os.WriteFile(file, []byte(text), 0o600))
	start := time.Now()
	m.ctl(m.names[0], "push", "--watch", "0", "--timeout", "200s", file)
	return time.Since(start)
}

// worker is the cluster worker of a director.
func (m *members) worker(name string) (pid int) {
	m.Helper()
	list, err := m.lab.Host(name).Processes()
	m.try(err)
	for _, p := range list {
		if slices.Contains(p.Args, "--worker=cluster") || strings.HasPrefix(p.Args[0], "clusterd: cluster") {
			return p.PID
		}
	}
	m.Fatalf("no cluster worker on %s: %v", name, list)
	return 0
}

// busy is the processor time that all processes of all directors take while f runs.
func (m *members) busy(f func()) (sum time.Duration) {
	m.Helper()
	before := m.used(m.names)
	f()
	for i, now := range m.used(m.names) {
		sum += now - before[i]
	}
	return sum
}

// pushedFile has so many virtual addresses with as many ports each, and four real servers behind
// every port, which are this host's. Nothing in it is warned of.
func pushedFile(addresses, ports int) string {
	var vips, b strings.Builder
	for i := range addresses {
		vip := fmt.Sprintf("10.9.0.%d", 100+i)
		fmt.Fprintf(&vips, "        %s\n", vip)
		for p := range ports {
			port := 1000 + p
			fmt.Fprintf(&b, "virtual_server %s %d {\n    delay_loop 60\n    lb_algo wlc\n    lb_kind DR\n"+
				"    protocol TCP\n", vip, port)
			for k := range 4 {
				fmt.Fprintf(&b, "    real_server 127.%d.%d.%d %d {\n        weight 3\n        TCP_CHECK {\n"+
					"            connect_port %d\n            connect_timeout 3\n            retry 1\n"+
					"            delay_before_retry 1\n        }\n    }\n", 1+k, i, 1+p, port, tcpPort)
			}
			b.WriteString("}\n")
		}
	}
	return "vrrp_instance V {\n    interface eth0\n    virtual_router_id 7\n    @d1 priority 150\n    @d2 priority 120\n" +
		"    @d3 priority 100\n    virtual_ipaddress {\n" + vips.String() + "    }\n}\n" + b.String()
}

// BenchmarkPush has three directors take over a file of 10,000 services with 40,000 real servers,
// and then the same with another weight of one of them. All switch at once (--watch 0), with all
// their workers; where the kernel has no IPVS, nothing is written into it. On a machine that others
// use as well the processor time tells more than the clock. keepalived has no such thing.
func BenchmarkPush(b *testing.B) {
	text := pushedFile(100, 100)
	m := newMembers(b, 3)
	m.push(text[:strings.Index(text, "virtual_server")])
	whole := row{what: "push of 10,000 services to 3 directors", unit: "s"}
	whole.got = [2][]float64{{m.push(text).Seconds()}}
	time.Sleep(5 * time.Second)
	one := row{what: "push of one changed weight in 10,000 services", unit: "ms"}
	cpu := row{what: "the same: CPU time of all directors, without checks", unit: "ms"}
	at := strings.LastIndex(text, "weight 3")
	const quiet = 3 * time.Second
	checks := m.busy(func() { time.Sleep(quiet) })
	for k := range min(5, *rounds) {
		next := fmt.Sprintf("%sweight %d%s", text[:at], 10+k, text[at+len("weight 3"):])
		took := time.Duration(0)
		sum := m.busy(func() { took = m.push(next) })
		one.got[0] = append(one.got[0], ms(took))
		cpu.got[0] = append(cpu.got[0], ms(sum-time.Duration(float64(checks)*took.Seconds()/quiet.Seconds())))
		time.Sleep(time.Second)
	}
	judge(b, []row{whole, one, cpu})
}
