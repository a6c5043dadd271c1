package netnstests

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

// TestTypicalFiles runs the files that most people have, as they are, on a kernel with IPVS and
// with real servers that fail and come back, and compares the kernel's table and who serves clients
// with testdata/typical. With a control a real keepalived runs the same file beside ours and must
// have the same table after each event.
//
//	lan vip=IP NAME=IP … [control]    makes the hosts: real servers, with the VIP on lo, a client, directors
//	serve NAME KIND PORT …            starts programs of a real server: web, tls, tcp or dns
//	fail NAME PORT HOW                refuse, hang, error (status 500, SERVFAIL), or none: it works again
//	fit IP N                          what the scripts in /etc/keepalived end with for a real server
//	run FILE                          starts the directors
//	mark PORT N                       packets to that port of the VIP get a firewall mark
//	table [stays=4s]                  what the table becomes, and is for some time longer
//	ask KIND PORT                     who answers clients of the VIP
//	edit                              input: OLD => NEW, in the file, which is read again
//	told                              what notify scripts have been called with
//	stop                              the directors end, in order
func TestTypicalFiles(t *testing.T) {
	if !inGuest(t) {
		return
	}
	testenv.Need(t, "keepalived", "dig", "iptables")
	tests.setLimits(2, 2) // a guest has one processor, and its programs' checks time out when they wait for it
	for _, name := range []string{"web-dr", "mysql-reads", "dns-udp", "classic", "quorum"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &site{world: newWorld(t), directors: []string{"clusterd"},
				backends: map[string]*backend{}, read: map[string]listed{}, daemons: map[string]*netns.Cmd{}}
			datadriven.RunTest(t, filepath.Join("testdata", "typical", name+".txt"), s.run)
		})
	}
}

// site is a LAN with a virtual server.
type site struct {
	*world
	vip       string
	clients   int                 // that have asked
	directors []string            // clusterd, and keepalived if there is a control
	backends  map[string]*backend // by host and port
	read      map[string]listed   // by director
	daemons   map[string]*netns.Cmd
}

// listed is a table in the words of the kernel and of ipvsadm.
type listed struct{ raw, text string }

// listing is the table of a director. Starting a program costs a guest much, so ipvsadm is asked
// only when the kernel's own listing has changed.
func (s *site) listing(director string) string {
	raw := make([]byte, 1<<16) // in one piece: a kernel with several namespaces loses lines between two
	err := s.lab.Host(director).Do(func() error {
		f, err := os.Open("/proc/thread-self/net/ip_vs")
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		n, err := f.Read(raw)
		raw = raw[:n]
		return err
	})
	if err != nil {
		s.Fatal(err)
	}
	if was := s.read[director]; was.raw != string(raw) {
		s.read[director] = listed{string(raw), strings.TrimPrefix(s.table(director)+"\n", "\n")}
	}
	return s.read[director].text
}

func (s *site) run(t *testing.T, td *datadriven.TestData) string {
	s.TB = t
	word := func(k int) string { return td.CmdArgs[k].Key }
	switch td.Cmd {
	case "lan":
		for _, a := range td.CmdArgs {
			switch a.Key {
			case "vip":
				s.vip = a.Vals[0]
			case "control":
				s.directors = append(s.directors, "keepalived")
				s.host("keepalived", "192.0.2.11")
			default:
				s.host(a.Key, a.Vals[0])
			}
		}
		s.host("clusterd", "192.0.2.12")
		s.host("client", "192.0.2.200")
	case "serve":
		for _, port := range td.CmdArgs[2:] {
			s.serve(word(0), word(1), port.Key)
		}
	case "fail":
		if err := s.backends[word(0)+":"+word(1)].fail(word(2)); err != nil {
			t.Fatal(err)
		}
	case "fit":
		for _, d := range s.directors {
			s.write(filepath.Join(d, word(0)), word(1)+"\n")
		}
	case "run":
		s.direct(filepath.Join("testdata", "typical", word(0)))
	case "mark":
		path, _ := testenv.Find("iptables-legacy") // the guest's kernel has no nftables for IP
		out, err := s.lab.Host("clusterd").Command(s.ctx, path, "-t", "mangle", "-A", "PREROUTING", "-d", s.vip, "-p", "tcp",
			"--dport", word(0), "-j", "MARK", "--set-mark", word(1)).CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	case "edit":
		from, to, _ := strings.Cut(td.Input, " => ")
		for _, d := range s.directors {
			conf := filepath.Join(d, "keepalived.conf")
			s.write(conf, strings.ReplaceAll(string(readFile(t, filepath.Join(s.dir, conf))), from, to))
			s.signal(d, syscall.SIGHUP)
		}
	case "table":
		var stays time.Duration
		td.MaybeScanArgs(t, "stays", &stays)
		return s.settled(td.Expected, stays, s.both(s.listing))
	case "ask":
		return s.settled(td.Expected, 0, func() string { return s.served(word(0), word(1)) })
	case "told":
		return s.settled(td.Expected, 0, s.both(func(director string) string {
			b, _ := os.ReadFile(filepath.Join(s.dir, director, "told"))
			lines := slices.Sorted(strings.Lines(string(b)))
			return strings.Join(slices.Compact(lines), "")
		}))
	case "stop":
		for _, d := range s.directors {
			s.signal(d, termSignal)
		}
	default:
		td.Fatalf(t, "unknown verb")
	}
	return ""
}

// settleLimit is long for a machine that does many other things. A golden file with another answer
// costs that much.
const settleLimit = 2 * time.Minute

// settled waits until there is what is wanted, and for some time longer, and returns what there is
// in the end.
func (s *site) settled(want string, stays time.Duration, look func() string) (got string) {
	began := time.Now()
	_ = poll.Until(s.ctx, settleLimit, want, poll.True(func() bool { got = look(); return got == want }))
	s.Logf("after %v", time.Since(began).Round(100*time.Millisecond))
	for end := time.Now().Add(stays); got == want && time.Now().Before(end); got = look() {
		time.Sleep(200 * time.Millisecond)
	}
	return got
}

// both is what is seen of the director, and of the control if that differs.
func (s *site) both(look func(director string) string) func() string {
	return func() string {
		ours := look("clusterd")
		if len(s.directors) > 1 {
			if theirs := look("keepalived"); theirs != ours {
				return fmt.Sprintf("clusterd:\n%skeepalived:\n%s", ours, theirs)
			}
		}
		return ours
	}
}

func (s *site) signal(director string, sig syscall.Signal) {
	s.Helper()
	if err := s.daemons[director].Process.Signal(sig); err != nil {
		s.Fatal(err)
	}
}

// scripts are what the files want in /etc/keepalived. The first argument of the first two is a real
// server.
var scripts = map[string]string{
	"fit.sh":         "#!/bin/sh\nread n </etc/keepalived/$1\nexit $n\n",
	"replica-fit.sh": "#!/bin/sh\nread n </etc/keepalived/$1\nexit $n\n",
	"tell-admin.sh":  "#!/bin/sh\necho \"$@\" >>/etc/keepalived/told\n",
}

func (s *site) host(name, addr string) {
	s.Helper()
	h, err := s.lab.AddHost(name, addr+"/24")
	if err != nil {
		s.Fatal(err)
	}
	switch name {
	case "client":
	case "clusterd", "keepalived":
		err = os.Mkdir(filepath.Join(s.dir, name), 0o755)
		for script, text := range scripts {
			err = errors.Join(err, os.WriteFile(filepath.Join(s.dir, name, script), []byte(text), 0o755))
		}
	default: // what an administrator does for direct routing
		err = errors.Join(h.Sysctl("net.ipv4.conf.all.arp_ignore", "1"), h.Sysctl("net.ipv4.conf.all.arp_announce", "2"),
			h.AddAddress("lo", s.vip+"/32"))
	}
	if err != nil {
		s.Fatal(err)
	}
}

// direct starts a file, unchanged, on the directors. Each has an /etc/keepalived of its own. The
// control runs no VRRP, so that ours owns the address.
func (s *site) direct(conf string) {
	s.Helper()
	keepalived, _ := testenv.Find("keepalived")
	for _, d := range s.directors {
		command := []string{program(s, "clusterd"), "-n", "-l", "-D", "--run-dir", s.runDir(d),
			"-f", "/etc/keepalived/keepalived.conf"}
		if d == "keepalived" {
			command = []string{keepalived, "-n", "-l", "-D", "-C"}
		}
		s.write(filepath.Join(d, "keepalived.conf"), string(readFile(s, conf)))
		s.daemons[d] = s.start(d, "unshare", s.inside(d, command...)...)
	}
}

// inside are the arguments of unshare for a command that has the /etc/keepalived of a director.
func (s *site) inside(director string, command ...string) []string {
	const mount = `mount --make-rprivate / && mount --bind "$0" /etc/keepalived && exec "$@"`
	return append([]string{"-m", "sh", "-c", mount, filepath.Join(s.dir, director)}, command...)
}
