package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"quorate/api"
	"quorate/internal/harness/testenv"
)

// patient is a host in a network namespace, with eth0 and eth1.
type patient struct {
	t       *testing.T
	ns, dir string
}

// listening starts a program that listens on an address for a while, and ends when it does.
func listening() {
	if len(os.Args) > 2 {
		l, err := net.Listen("tcp", os.Args[1])
		if err == nil {
			fmt.Println(l.Addr())
			time.Sleep(20 * time.Second)
		}
		os.Exit(1)
	}
	cmd := exec.Command(os.Args[0], os.Args[1], "here")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = out.Read(make([]byte, 1))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func newPatient(t *testing.T) *patient {
	t.Helper()
	testenv.NeedRoot(t)
	testenv.Need(t, "ip", "nft", "iptables", "sysctl")
	p := &patient{t: t, ns: fmt.Sprint("quorate-doctor-", os.Getpid()), dir: t.TempDir()}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"clusterctl", "listening"} { // see TestMain
		if err := os.Symlink(self, filepath.Join(p.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// sh runs a script on the host. Files below /etc and /run that it writes are gone afterwards.
func (p *patient) sh(script string) (string, error) {
	const private = "for d in /etc/sysctl.d /run; do mount -t tmpfs none $d; done\n"
	cmd := exec.Command("ip", "netns", "exec", p.ns, "sh", "-ec", private+script)
	cmd.Env = append(os.Environ(), "PATH="+p.dir+":"+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.Dir = p.dir
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (p *patient) anew() {
	p.t.Helper()
	_ = exec.Command("ip", "netns", "del", p.ns).Run()
	if out, err := exec.Command("ip", "netns", "add", p.ns).CombinedOutput(); err != nil {
		p.t.Fatalf("%v: %s", err, out)
	}
	if out, err := p.sh(`ip link set lo up
for n in 0 1; do
  ip link add eth$n type veth peer name far$n; ip link set eth$n up; ip link set far$n up
  ip addr add 10.9.$n.1/24 dev eth$n
done
ip route add default via 10.9.0.254
sysctl -qw net.ipv4.ip_forward=1
for d in all default eth0 eth1 far0 far1; do sysctl -qw net.ipv4.conf.$d.rp_filter=0; done`); err != nil {
		p.t.Fatalf("%v: %s", err, out)
	}
}

func (p *patient) examine(args string) (findings map[string][]string, order []string) {
	p.t.Helper()
	out, _ := p.sh("clusterctl doctor -o json " + args + " 2>&1 || true")
	var got api.Examinations
	if err := json.Unmarshal([]byte(out), &got); err != nil || len(got.Reports) != 1 {
		p.t.Fatalf("%v: %s", err, out)
	}
	findings = map[string][]string{}
	for _, f := range got.Reports[0].Findings {
		if f.Check == "clock" || f.Check == "modules" {
			continue // of the machine of the test
		}
		key := fmt.Sprintf("%s %s: %s", f.Harm, f.Check, f.Found)
		order = append(order, key)
		findings[key] = []string{f.Fix, f.Note}
	}
	return findings, order
}

// TestDoctorMends breaks a host, looks at what is found, pastes the command of each finding, and
// looks again. "conf NAME" keeps a configuration. "director NAME" is a host that is to run it and
// that the script breaks, "server VIP:PORT" and "tunnel VIP:PORT" are real servers.
func TestDoctorMends(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := newPatient(t)
	defer func() { _ = exec.Command("ip", "netns", "del", p.ns).Run() }()
	datadriven.Walk(t, "testdata/doctor", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "conf" {
				if err := os.WriteFile(filepath.Join(p.dir, d.CmdArgs[0].Key), []byte(d.Input),
					0o600); err != nil {
					d.Fatalf(t, "%v", err)
				}
				return ""
			}
			p.t = t
			p.anew()
			args := map[string]string{"director": "--listen 0s -f ", "server": "--vip ",
				"tunnel": "--tunnel --vip "}[d.Cmd] + d.CmdArgs[0].Key
			if before, order := p.examine(args); len(order) > 0 && d.Cmd == "director" {
				d.Fatalf(t, "found on a good host: %v", before)
			}
			if out, err := p.sh(d.Input); err != nil {
				d.Fatalf(t, "%v: %s", err, out)
			}
			var b strings.Builder
			found, order := p.examine(args)
			for _, key := range order {
				b.WriteString(key + "\n")
				fix := found[key][0]
				if found[key][1] != "" {
					fmt.Fprintf(&b, "    -> %s\n", found[key][1])
				}
				if fix == "" {
					continue
				}
				out, err := p.sh(fix)
				fmt.Fprintf(&b, "    $ %s\n", fix)
				after, _ := p.examine(args)
				if _, still := after[key]; still || err != nil {
					fmt.Fprintf(&b, "    STILL THERE %v %s\n", err, out)
				}
			}
			return b.String()
		})
	})
}
