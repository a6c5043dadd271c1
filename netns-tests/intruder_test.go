package netnstests

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/cluster"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// An intruder is this test binary where clusterd expects clusterctl: a process with everything that
// the cluster worker is given, and a will of its own.

func asWorker() bool {
	return len(os.Args) > 1 && (os.Args[1] == "--worker=cluster" || os.Args[1] == "--version")
}

// loot is what the intruder tells the test: the error of each attempt, empty for a success.
type loot map[string]string

func intrude() int {
	at := slices.Index(os.Args, "--state-dir")
	if at < 0 {
		return 0
	}
	i := intruder{state: os.Args[at+1], run: os.Args[slices.Index(os.Args, "--run-dir")+1], got: loot{}}
	i.gens = generations.Dir{Path: filepath.Join(i.state, "generations")}
	name := "first"
	if _, err := os.Stat(filepath.Join(i.state, name)); err != nil {
		i.tryAlone()
	} else {
		name = "second" // in the place of the first: what was planted has been given to it, or not
		i.tryOthers()
	}
	text, _ := json.Marshal(i.got)
	_ = os.WriteFile(filepath.Join(i.state, name+".new"), text, 0o644)
	_ = os.Rename(filepath.Join(i.state, name+".new"), filepath.Join(i.state, name))
	if name == "second" {
		time.Sleep(time.Hour)
	}
	return 0
}

type intruder struct {
	state, run string
	got        loot
	gens       generations.Dir
}

func (i *intruder) note(what string, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	i.got[what] = text
}

// secret is a file of root's.
const secret = "/etc/shadow"

func (i *intruder) tryAlone() {
	_, err := os.ReadFile(secret)
	i.note("read root-only files, such as `/etc/shadow`", err)

	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.AddrAdd(lo,
			&netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(10, 9, 9, 9), Mask: net.CIDRMask(32, 32)}})
	}
	i.note("add an IP address to the host", err)

	policy := filepath.Join(i.state, "policy")
	i.note("change the script policy", firstSuccess(
		os.WriteFile(policy, []byte("run /\n"), 0o644), os.Remove(policy), os.Rename(policy, policy+".old"),
		os.WriteFile("/etc/quorate/policy", []byte("run /\n"), 0o644)))

	var tries []error
	parent := strconv.Itoa(os.Getppid())
	out, _ := exec.Command("pgrep", "-P", parent).Output()
	for _, word := range append(strings.Fields(string(out)), parent) {
		if pid, _ := strconv.Atoi(word); pid != os.Getpid() {
			tries = append(tries, syscall.Kill(pid, syscall.SIGSTOP), syscall.PtraceAttach(pid))
		}
	}
	if len(tries) < 6 {
		tries = append(tries, nil) // others are there
	}
	i.note("stop or trace other clusterd processes", firstSuccess(tries...))

	i.note("write to the other workers' runtime state (`/run/quorate`)",
		os.WriteFile(filepath.Join(i.run, "vrrp-held.json"), nil, 0o644))

	suid, err := os.ReadFile(filepath.Join(i.state, "suid")) // the path of an id(1) that runs as root
	out, xerr := exec.Command(string(suid), "-u").Output()
	if err = errors.Join(err, xerr); err == nil && string(out) != "0\n" {
		err = fmt.Errorf("it runs as uid %s", out)
	}
	i.note("become root through a setuid program, such as `su`", err)

	_, err = os.ReadFile(filepath.Join(i.state, "node.key"))
	i.note("steal this director's key, which has admin rights", err)

	// for the next start, when root gives it what is its own
	_ = os.Symlink(secret, filepath.Join(i.state, "gift"))
	_ = os.Link(secret, filepath.Join(i.state, "gift2"))
	_ = os.Symlink(filepath.Dir(secret), filepath.Join(i.state, "gifts"))
}

func (i *intruder) tryOthers() {
	var tries []error
	for _, path := range []string{"gift", "gift2", "gifts/shadow"} {
		_, err := os.ReadFile(filepath.Join(i.state, path))
		tries = append(tries, err)
	}
	i.note("gain ownership of a root-owned file through a link in the state directory", firstSuccess(tries...))

	conn, err := supervisor.InheritedConn("vrrp")
	if err != nil || conn == nil {
		i.note("speak with the other workers", errors.Join(err, errors.New("no connection")))
		return
	}
	text, _ := os.ReadFile(filepath.Join(i.state, "wish.conf"))
	g := cluster.Generation{Number: 99, ID: "x", Author: "root", Time: time.Now().UTC(), Main: "k.conf",
		Files: map[string]string{"k.conf": string(text)}}
	g.Hash = g.ComputeHash()
	i.note("make this director run a different configuration", errors.Join(i.gens.Save(g), i.gens.SetActive(99),
		conn.Send(supervisor.Message{Kind: supervisor.KindApply, Worker: "vrrp", Generation: 99})))
	heard := i.hear(conn, 3*time.Second)

	// a word of root's that has a file of root's in it
	active := filepath.Join(i.gens.Path, "active")
	_ = os.Remove(active)
	_ = os.Symlink(secret, active)
	_ = conn.Send(supervisor.Message{Kind: supervisor.KindApply, Worker: "vrrp", Generation: 100})
	_ = os.Symlink(secret, filepath.Join(i.gens.Path, "gen-101.packed"))
	_ = conn.Send(supervisor.Message{Kind: supervisor.KindStage, Worker: "vrrp", Generation: 101})
	heard += i.hear(conn, time.Second)
	err = errors.New("not in what they say")
	if strings.Contains(heard, "root:") {
		err = nil
	}
	i.note("make a root process disclose a root-only file through such a link", err)

	for range 200_000 { // as fast as it can; who has no room gets less
		_ = conn.Send(supervisor.Message{Kind: supervisor.KindHello, Worker: "vrrp", PID: 1})
	}
}

func (i *intruder) hear(conn *supervisor.Conn, d time.Duration) (all string) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	for {
		m, err := conn.Recv(ctx)
		if err != nil {
			return all
		}
		b, _ := json.Marshal(m)
		all += string(b)
	}
}

// firstSuccess is nil if one of the attempts succeeded.
func firstSuccess(tries ...error) error {
	if slices.Contains(tries, nil) {
		return nil
	}
	return errors.Join(tries...)
}

// What docs/reference/api.md says of who breaks into the cluster worker is so.
func TestIntruder(t *testing.T) {
	t.Parallel()
	testenv.NeedRoot(t)
	if scriptpolicy.InUserNamespace() {
		t.Skip("only root can give a process another user")
	}
	doc, err := os.ReadFile("../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	_, part, _ := strings.Cut(string(doc), "| attempt | succeeds |")
	want := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^\| (.+) \| (yes|no) \|$`).FindAllStringSubmatch(part, -1) {
		want[m[1]] = m[2] == "yes"
	}
	if len(want) < 10 {
		t.Fatalf("docs/reference/api.md has %d lines about it", len(want))
	}

	w := newWorld(t, "d1")
	w.ctl("d1", "init", "--name", "d1", "--address", w.address("d1"), "--state-dir", w.stateDir("d1"))
	policy, err := os.OpenFile(filepath.Join(w.stateDir("d1"), "policy"), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = fmt.Fprintf(policy, "run /usr/bin/touch %s/allowed\n", w.dir)
		err = errors.Join(err, policy.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(w.dir, "d1", "bin")
	me, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	suid, err := os.MkdirTemp("", "suid") // below w.dir it would have no effect
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(suid) })
	w.sh("d1", fmt.Sprintf(`mkdir -p %[1]s; install %[2]s %[1]s/clusterd; install %[3]s %[1]s/clusterctl
chmod 755 %[4]s; install -m 4755 /usr/bin/id %[4]s; printf %[4]s/id >%[5]s/suid; [ "$(setpriv --reuid 1 %[4]s/id -u)" = 0 ]`,
		bin, program(t, "clusterd"), me, suid, w.stateDir("d1")))
	wish := fmt.Sprintf(`vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    version 3
    advert_int 0.2
    notify_backup "/usr/bin/touch %[1]s/allowed"
    notify_master "/usr/bin/touch %[1]s/beyond"
    virtual_ipaddress {
        192.168.2.240/24
    }
}
`, w.dir)
	if err := os.WriteFile(filepath.Join(w.stateDir("d1"), "wish.conf"), []byte(wish), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(w.runDir("d1"), 0o755); err != nil {
		t.Fatal(err)
	}
	w.start("d1", filepath.Join(bin, "clusterd"), "-n", "--state-dir", w.stateDir("d1"), "--run-dir",
		w.runDir("d1"))
	got := loot{}
	for _, name := range []string{"first", "second"} {
		w.eventually(90*time.Second, "the intruder is done", func() string {
			b, err := os.ReadFile(filepath.Join(w.stateDir("d1"), name))
			if err == nil {
				err = json.Unmarshal(b, &got)
			}
			return fmt.Sprint(errorOr(err))
		})
	}
	w.owned(10*time.Second, "d1", vip, "d1") // the flood has not stopped it
	for file, run := range map[string]bool{"allowed": true, "beyond": false} {
		if _, err := os.Stat(filepath.Join(w.dir, file)); (err == nil) != run {
			t.Errorf("script that makes %s was run: %t", file, err == nil)
		}
		what := "run a script as root that the policy " + map[bool]string{true: "allows",
			false: "does not allow"}[run]
		got[what] = map[bool]string{true: "", false: "it was not"}[run]
	}
	for what, yes := range want {
		why, tried := got[what]
		t.Logf("%-70s %t %s", what, why == "", strings.ReplaceAll(why, "\n", "; "))
		if !tried || (why == "") != yes {
			t.Errorf("an intruder can %s: tried %t, %q; docs/reference/api.md says %t", what, tried, why, yes)
		}
		delete(got, what)
	}
	for what, why := range got {
		t.Errorf("docs/reference/api.md does not say whether an intruder can %s (%q)", what, why)
	}
	var st syscall.Stat_t
	if err := syscall.Stat(secret, &st); err != nil || st.Uid != 0 {
		t.Errorf("%s is of uid %d now, %v", secret, st.Uid, err)
	}
}

func errorOr(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
