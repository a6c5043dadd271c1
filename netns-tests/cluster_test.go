package netnstests

import (
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"quorate/internal/harness/lab"
)

// ctlLimit bounds one clusterctl; in a guest everything is slow.
const ctlLimit = 3 * time.Minute

func (w *world) stateDir(host string) string { return filepath.Join(w.dir, host, "state") }
func (w *world) runDir(host string) string   { return filepath.Join(w.dir, host, "run") }
func (w *world) socket(host string) string   { return filepath.Join(w.runDir(host), "ctl.sock") }

// address returns where a host's cluster port listens.
func (w *world) address(host string) string {
	if w.clusterOnIPv6 {
		return net.JoinHostPort(lanAddress(host, netip.IPv6Loopback()).String(), clusterPort)
	}
	return addresses[host] + ":" + clusterPort
}

// director returns the director on a host. It runs the programs of this tree, unless install has put others
// on the host.
func (w *world) director(host string) lab.Director {
	bin := filepath.Join(w.dir, host, "installed")
	if _, err := os.Stat(bin); err != nil {
		bin = os.Getenv(binEnv)
	}
	d := lab.NewDirector(w.machine(host), lab.ProgramsIn(bin), w.dir)
	d.Address = w.address(host)
	return d
}

// result is what an operator sees of a command.
type result struct {
	code     int
	out, err string
}

// String is for messages of failed tests.
func (r result) String() string { return fmt.Sprintf("exit %d\n%s%s", r.code, r.out, r.err) }

// tryCtl runs clusterctl on a host.
func (w *world) tryCtl(host string, args ...string) result {
	w.Helper()
	return w.tryCtlOf(w.director(host).Clusterctl, host, args...)
}

// tryCtlOf runs another build of it.
func (w *world) tryCtlOf(clusterctl, host string, args ...string) result {
	w.Helper()
	d := w.director(host)
	d.Clusterctl = clusterctl
	var out, errOut strings.Builder
	code, err := d.CtlTo(w.ctx, &out, &errOut, args...)
	if code == 0 {
		w.check(err)
	}
	return result{code, out.String(), errOut.String()}
}

// ctl runs clusterctl, which must succeed, and returns its output.
func (w *world) ctl(host string, args ...string) string {
	w.Helper()
	r := w.tryCtl(host, args...)
	if r.code != 0 {
		w.Fatalf("clusterctl %v on %s: %v", args, host, r)
	}
	return r.out
}

// clusterd starts the daemon of a host and waits until it answers.
func (w *world) clusterd(host string) {
	w.Helper()
	w.check(w.director(host).Start(w.ctx))
	w.eventually(20*time.Second, "clusterd on "+host+" answers", func() string {
		if _, r := w.tryStatus(host); r.code != 0 && r.out == "" {
			return r.err
		}
		return ""
	})
}

// startClusterd starts the daemon and does not wait.
func (w *world) startClusterd(host string) {
	w.Helper()
	w.check(w.director(host).Launch(w.ctx))
}

// form makes the hosts a cluster with init and join, and returns the token.
func (w *world) form(hosts ...string) (token string) {
	w.Helper()
	return w.formWith(lab.FormOptions{SpareJoins: 11 - len(hosts)}, hosts...)
}

// formServing makes the hosts a cluster that runs a file as generation 1. The first host owns every VIP, and no other
// host has ever owned one.
func (w *world) formServing(config string, hosts ...string) {
	w.Helper()
	w.formWith(lab.FormOptions{SpareJoins: 11 - len(hosts), Config: config}, hosts...)
}

// startServing is formServing for daemons that read their own files: it starts the others once the first owns addr.
func (w *world) startServing(addr netip.Addr, start func(host string), hosts ...string) {
	w.Helper()
	start(hosts[0])
	w.owned(15*time.Second, hosts[0], addr, hosts...)
	for _, h := range hosts[1:] {
		start(h)
	}
}

func (w *world) formWith(o lab.FormOptions, hosts ...string) (token string) {
	w.Helper()
	var directors []lab.Director
	for _, h := range hosts {
		directors = append(directors, w.director(h))
	}
	token, err := lab.Form(w.ctx, o, directors...)
	w.check(err)
	return token
}

func (w *world) tryStatus(host string) (lab.Status, result) {
	w.Helper()
	r := w.tryCtl(host, "status", "-o", "json")
	var st lab.Status
	if r.out != "" {
		if err := json.Unmarshal([]byte(r.out), &st); err != nil {
			w.Fatalf("status -o json on %s: %v: %v", host, err, r)
		}
	}
	return st, r
}

// status must be answered, whatever the verdict.
func (w *world) status(host string) lab.Status {
	w.Helper()
	st, r := w.tryStatus(host)
	if r.out == "" {
		w.Fatalf("status on %s: %v", host, r)
	}
	return st
}

// ready waits until the host's status has quorum and shows the others as voting members that are
// up.
func (w *world) ready(host string, members ...string) {
	w.Helper()
	w.check(w.director(host).WaitMembers(w.ctx, members...))
}

// runs waits until every host runs a generation.
func (w *world) runs(generation int64, hosts ...string) {
	w.Helper()
	w.check(w.director(hosts[0]).WaitGeneration(w.ctx, generation, hosts...))
}

// says waits until a host's status names the owner of the address; workers report every other
// second.
func (w *world) says(host, owner string) {
	w.Helper()
	w.eventually(5*time.Second, "status on "+host, func() string {
		if st := w.status(host); len(st.VIPs) != 1 || st.VIPs[0].Owner != owner {
			return fmt.Sprintf("%+v, want owner %s", st.VIPs, owner)
		}
		return ""
	})
}

// example copies one of the example files into the world and returns its path.
func (w *world) example(name string) string {
	w.Helper()
	b, err := os.ReadFile(filepath.Join("..", "examples", name))
	if err != nil {
		w.Fatal(err)
	}
	return w.write(name, string(b))
}
