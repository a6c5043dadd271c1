package netnstests

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

// servers are real servers of every kind, as they are started on a host. Their files are in
// testdata/servers.
var servers = [][]string{
	{"nginx", "-p", ".", "-c", "nginx.conf", "-e", "stderr"},
	{"exim4", "-bdf", "-C", "DIR/exim.conf"},
	{"nsd", "-d", "-c", "nsd.conf"},
	{"socat", "-T1", "UDP-RECVFROM:7,fork", "PIPE"},
	{"socat", "-t2", "UDP-RECVFROM:9,fork", "SYSTEM:sleep 0.5; cat"},
	{"socat", "-t2", "UDP-RECVFROM:54,fork", "SYSTEM:sleep 0.5; socat -T1 - UDP\\:192.0.2.91\\:53"},
	{"socat", "TCP-LISTEN:29,fork,linger=0", "EXEC:sleep 0.5,nofork"}, // resets every connection
	{"socat", "TCP-LISTEN:5,fork", "SYSTEM:echo ready up 75%"},
	{"socat", "TCP-LISTEN:6,fork", "SYSTEM:sleep 0.5; echo drain"},
	{"redis-server", "--port", "6379", "--save", "", "--requirepass", "s3cr3t"},
	{"redis-server", "--port", "6380", "--save", "", "--protected-mode", "no",
		"--replicaof", "192.0.2.91 7000", "--replica-serve-stale-data", "no"},
}

// TestRealServers asks nginx, exim, nsd, redis and socat by every kind of check, while they are
// well, hang and are gone, and shows what clusterctl probe says of each. In make soak clusterd and
// a keepalived beside it must come to these verdicts.
func TestRealServers(t *testing.T) {
	switch {
	case os.Getenv("QUORATE_SOAK") == "" && os.Getenv(guestEnv) == "":
		t.Parallel()
		realServers(t, "clusterd")
	case inGuest(t):
		realServers(t, "clusterd", "keepalived")
	}
}

// realServers runs testdata/servers.txt: with one director by clusterctl probe, else by what the
// directors' tables become.
//
//	checks              input: a check a line, of a service each: PORT, KIND, its block with ;
//	genhash             input: arguments; clusterctl must say the same as keepalived's genhash
//	iptables            input: its arguments, on the servers' host
//	judge [DIRECTOR]    each check's verdict, and what it saw; all directors, or this one, agree
//	signal NAME SIGNAL  to all processes of a server
//	unplug              pulls the servers' cable; the directors still know their MAC address
//	forget              the directors forget it, as they do after half a minute
func realServers(t *testing.T, directors ...string) {
	testenv.Need(t, "nginx", "exim4", "nsd", "socat", "redis-server", "keepalived", "genhash", "iptables", "ip")
	s := &site{world: newWorld(t), vip: "192.0.2.90", directors: directors, daemons: map[string]*netns.Cmd{}}
	s.host("rs", "192.0.2.91")
	// By default a kernel says only once a second that a port is closed.
	if err := s.lab.Host("rs").Sysctl("net.ipv4.icmp_ratelimit", "0"); err != nil {
		t.Fatal(err)
	}
	for k, d := range directors {
		s.host(d, fmt.Sprintf("192.0.2.1%d", k))
	}
	s.serveAll("rs")
	run := func(t *testing.T, td *datadriven.TestData) string {
		s.TB = t
		switch td.Cmd {
		case "checks":
			conf := s.write("servers.conf", servicesOf(t, strings.Split(td.Input, "\n")))
			if len(directors) > 1 && len(s.daemons) == 0 {
				s.direct(conf)
				break
			}
			for _, d := range directors {
				s.write(filepath.Join(d, "keepalived.conf"), string(readFile(t, conf)))
				if s.daemons[d] != nil {
					s.signal(d, syscall.SIGHUP)
				}
			}
		case "genhash":
			var said [2]string
			for k, path := range []string{"genhash", program(t, "clusterctl")} {
				args := strings.Fields(td.Input)
				if k == 1 {
					args = append([]string{"genhash"}, args...)
				}
				said[k] = s.settled(td.Expected, 0, func() string {
					out, _ := s.lab.Host("clusterd").Command(s.ctx, path, args...).CombinedOutput()
					return string(out)
				})
			}
			if said[0] != said[1] {
				t.Errorf("clusterctl says %s", said[1])
			}
			return said[0]
		case "judge":
			who := directors
			if len(td.CmdArgs) > 0 {
				who = []string{td.CmdArgs[0].Key}
			}
			if len(directors) > 1 {
				return s.settled(td.Expected, 0, func() string { return s.differs(td.Expected, who) })
			}
			return s.settled(td.Expected, 0, s.probed)
		case "signal":
			sig := map[string]syscall.Signal{"stop": syscall.SIGSTOP,
				"kill": syscall.SIGKILL}[td.CmdArgs[1].Key]
			for _, pid := range s.running("rs", td.CmdArgs[0].Key) {
				if err := syscall.Kill(pid, sig); err != nil {
					t.Fatal(err)
				}
			}
		case "iptables":
			path, _ := testenv.Find("iptables-legacy") // which a guest's kernel has as well
			out, err := s.lab.Host("rs").Command(s.ctx, path, strings.Fields(td.Input)...).CombinedOutput()
			if err != nil {
				testenv.Missing(t, fmt.Sprintf("needs packet filters: %v: %s", err, out))
			}
		case "unplug":
			rs := s.lab.Host("rs")
			for _, d := range directors { // else there is no route to it after some seconds
				if err := s.lab.Host(d).SetNeighbour(rs.Addr(), rs.MAC()); err != nil {
					t.Fatal(err)
				}
			}
			if err := rs.Link(false); err != nil {
				t.Fatal(err)
			}
		case "forget":
			for _, d := range directors {
				flush := s.lab.Host(d).Command(s.ctx, "ip", "neighbour", "flush", "to", "192.0.2.91", "nud", "all")
				if out, err := flush.CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
		default:
			td.Fatalf(t, "unknown verb")
		}
		return ""
	}
	if len(directors) == 1 {
		datadriven.RunTest(t, "testdata/only-here.txt", run)
	}
	datadriven.RunTest(t, "testdata/servers.txt", run)
}

// serveAll starts the servers on a host, with a certificate that has expired.
func (s *site) serveAll(host string) {
	s.Helper()
	dir := filepath.Join(s.dir, "servers")
	if err := os.CopyFS(dir, os.DirFS("testdata/servers")); err != nil {
		s.Fatal(err)
	}
	conf := filepath.Join("servers", "exim.conf") // which knows no relative paths
	s.write(conf, strings.ReplaceAll(string(readFile(s, filepath.Join(s.dir, conf))), "DIR", dir))
	for name, days := range map[string]int{"server": -1, "client": 1} {
		cert, key := certificate(s, time.Now().AddDate(0, 0, days))
		for _, d := range append(s.directors, "servers") {
			s.write(filepath.Join(d, name+".pem"), cert)
			s.write(filepath.Join(d, name+".key"), key)
		}
	}
	for _, args := range servers {
		path, _ := testenv.Find(args[0])
		command := append([]string{"-c", `cd "$0" && exec "$@"`, dir, path}, args[1:]...)
		for k := range command {
			command[k] = strings.ReplaceAll(command[k], "DIR", dir)
		}
		s.start(host, "sh", command...)
	}
}

// certificate is one that signs itself, and its key.
func certificate(t testing.TB, end time.Time) (cert, key string) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: end.AddDate(0, 0, -9), NotAfter: end}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &k.PublicKey, k)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	text := func(kind string, b []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b}))
	}
	return text("CERTIFICATE", der), text("PRIVATE KEY", private)
}

// servicesOf is a file with a service for each check.
func servicesOf(t testing.TB, checks []string) string {
	var b strings.Builder
	b.WriteString("SSL {\ncertificate /etc/keepalived/client.pem\nkey /etc/keepalived/client.key\n}\n")
	lines := strings.NewReplacer("; ", "\n", "{ ", "{\n", " }", "\n}")
	for n, c := range checks {
		port, c, ok := strings.Cut(c, " ")
		if !ok {
			t.Fatalf("no port: %q", c)
		}
		protocol := "TCP"
		if strings.HasPrefix(c, "DNS") || strings.HasPrefix(c, "UDP") {
			protocol = "UDP"
		}
		fmt.Fprintf(&b, "virtual_server 192.0.2.90 %d {\n", n+1)
		fmt.Fprintf(&b, "delay_loop 6\nretry 1\ndelay_before_retry 1\nlb_algo rr\nlb_kind NAT\nprotocol %s\n",
			protocol)
		fmt.Fprintf(&b, "real_server 192.0.2.91 %s {\n%s\n}\n}\n", port, lines.Replace(c))
	}
	return b.String()
}

// probed is what clusterctl probe says of each check.
func (s *site) probed() string {
	s.Helper()
	cmd := s.lab.Host("clusterd").Command(s.ctx, "unshare", s.inside("clusterd",
		program(s, "clusterctl"), "probe", "-o", "json", "-f", "/etc/keepalived/keepalived.conf")...)
	var said strings.Builder
	cmd.Stderr = &said
	out, _ := cmd.Output()
	var list []struct {
		OK     bool
		Detail string
	}
	if err := json.Unmarshal(out, &list); err != nil {
		s.Fatalf("%v\n%s%s", err, out, &said)
	}
	var b strings.Builder
	for _, r := range list {
		fmt.Fprintf(&b, "%-4s  %s\n", map[bool]string{true: "up", false: "down"}[r.OK], r.Detail)
	}
	return b.String()
}

// differs is want, with a line for each director that has another verdict.
func (s *site) differs(want string, directors []string) string {
	tables := s.tables()
	var b strings.Builder
	n := 0
	for l := range strings.Lines(want) {
		b.WriteString(l)
		n++
		for _, d := range directors {
			if d == "keepalived" && strings.Contains(l, "timed out") {
				continue // it sometimes loses a script that it ends, and has no verdict then
			}
			if up := tables[d][n]; up != strings.HasPrefix(l, "up") {
				fmt.Fprintf(&b, "      not for %s\n", d)
			}
		}
	}
	return b.String()
}

// tables are the ports of the services that have a real server, by director.
func (s *site) tables() map[string]map[int]bool {
	s.Helper()
	out := map[string]map[int]bool{}
	for _, d := range s.directors {
		out[d] = map[int]bool{}
		for l := range strings.Lines(s.table(d)) {
			if f := strings.Fields(l); f[0] == "-a" {
				out[d][int(netip.MustParseAddrPort(f[2]).Port())] = true
			}
		}
	}
	return out
}
