package netnstests

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/internal/harness/testenv/oldkernel"
	"quorate/sim/netns"
)

// The addresses of examples/lvs-dr.conf.
var (
	vip       = netip.MustParseAddr("192.168.2.240")
	addresses = map[string]string{
		"d1": "192.168.2.210", "d2": "192.168.2.211", "d3": "192.168.2.212",
		"rs1": "192.168.2.221", "rs2": "192.168.2.222", "rs3": "192.168.2.223", "rs4": "192.168.2.224",
		"k1": "192.168.2.231", "k2": "192.168.2.232", "k3": "192.168.2.233",
		"d4": "192.168.2.213", "d5": "192.168.2.214", "d6": "192.168.2.215",
		"w": "192.168.2.219", "n1": "192.168.2.218", // a witness, a new host
		"client": "192.168.2.10", "gw": "192.168.2.1",
		"far": "192.168.3.211", // a director behind gw
	}
)

// keepEnv, when set, leaves the directory of a failed test on the disk.
const keepEnv = "QUORATE_TEST_KEEP"

// clusterPort is where directors listen for each other.
const clusterPort = "8377"

// world is a lab with directors and whatever else a test names, recorded from the start.
type world struct {
	testing.TB
	lab  *netns.Lab
	dir  string // state, run and log directories
	pcap string
	stop func() error
	ctx  context.Context

	kernel oldkernel.Kernel // that start simulates; empty: none
	// wrapper precedes the command line of each daemon that is started from now on.
	wrapper []string

	clusterOnIPv6 bool // see address

	blameless bool // the test failed in another lab, so this one's logs are not shown
}

// newWorld opens a lab with hosts named in addresses.
func newWorld(t testing.TB, hosts ...string) *world {
	t.Helper()
	needLab(t)
	occupy(t, inNamespaces, estimate(t))
	return openWorld(t, netns.Options{}, hosts...)
}

// openWorld is newWorld for a test that limits the number of its labs itself.
func openWorld(t testing.TB, o netns.Options, hosts ...string) *world {
	t.Helper()
	network, err := netns.New(o)
	if err != nil {
		t.Fatal(err)
	}
	// Not t.TempDir: its name grows with the test's, and a unix socket path must be short.
	base := netns.Scratch // memory: the tests kill processes, not machines
	if _, err := os.Stat(base); err != nil || os.Getenv(keepEnv) != "" {
		base = ""
	}
	dir, err := os.MkdirTemp(base, "w")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil { // for cluster workers, which are not root
		t.Fatal(err)
	}
	w := &world{TB: t, lab: network, dir: dir, ctx: t.Context()}
	longestStall := testenv.WatchStalls()
	t.Cleanup(func() {
		stall := longestStall()
		w.close()
		if t.Failed() { // after the logs, where the runner's excerpt shows it
			t.Logf("while this lab was open, %s", testenv.Stalled(stall))
		}
	})
	for _, name := range hosts {
		if _, err := network.AddHost(name, addresses[name]+"/24"); err != nil {
			t.Fatal(err)
		}
	}
	w.pcap = filepath.Join(dir, "lan.pcapng")
	if w.stop, err = network.CaptureFile(w.pcap); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) close() {
	if w.Failed() && !w.blameless {
		w.showLogs()
	}
	if err := w.lab.Close(); err != nil {
		w.Error(err)
	}
	if w.stop != nil {
		_ = w.stop() // a test that needs the capture stopped it and looked at the error
	}
	if w.Failed() && os.Getenv(keepEnv) != "" {
		w.Logf("kept: %s", w.dir)
		return
	}
	if err := os.RemoveAll(w.dir); err != nil {
		w.Error(err)
	}
}

// showLogs prints the end of every program's log.
func (w *world) showLogs() {
	files, _ := filepath.Glob(filepath.Join(w.dir, "*.log"))
	for _, f := range files {
		b, _ := os.ReadFile(f)
		lines := strings.Split(strings.TrimSpace(string(b)), "\n")
		if len(lines) > 60 {
			lines = append([]string{fmt.Sprintf("… %d lines before", len(lines)-60)},
				lines[len(lines)-60:]...)
		}
		w.Logf("---- %s\n%s", filepath.Base(f), strings.Join(lines, "\n"))
	}
}

// start runs a program on a host; its output goes to NAME.log, appended.
func (w *world) start(host, program string, args ...string) *netns.Cmd {
	w.Helper()
	cmd, err := w.machine(host).Daemon(w.ctx, append([]string{program}, args...))
	w.check(err)
	return cmd
}

func (w *world) machine(host string) lab.Namespace {
	m := lab.Namespace{Host: w.lab.Host(host), Dir: w.dir, Log: filepath.Join(w.dir, host+".log"),
		Wrapper: w.wrapper}
	if w.kernel != "" {
		m.Wrapper = w.kernel.Wrapper()
	}
	return m
}

// keepalived starts Debian's keepalived, VRRP only, as director host.
func (w *world) keepalived(host, conf string) {
	w.Helper()
	testenv.Need(w, "keepalived")
	path, _ := testenv.Find("keepalived")
	w.start(host, path, "-n", "-l", "-D", "-P", "-f", conf, "-i", host)
}

// end sends a signal to a program of a host, and waits until it is gone.
func (w *world) end(host, program string, sig syscall.Signal) {
	w.Helper()
	for _, pid := range w.running(host, program) {
		if err := syscall.Kill(pid, sig); err != nil && !errors.Is(err, syscall.ESRCH) {
			w.Fatal(err)
		}
	}
	w.eventually(30*time.Second, program+" ends on "+host, func() string {
		if len(w.running(host, program)) > 0 {
			return "it runs"
		}
		return ""
	})
}

// running are the processes of a program on a host.
func (w *world) running(host, program string) (pids []int) {
	w.Helper()
	list, err := w.lab.Host(host).Processes()
	if err != nil {
		w.Fatal(err)
	}
	for _, p := range list {
		if filepath.Base(p.Args[0]) == program {
			pids = append(pids, p.PID)
		}
	}
	return pids
}

// logOf is what the programs of a host have said.
func (w *world) logOf(host string) string {
	w.Helper()
	return string(readFile(w, filepath.Join(w.dir, host+".log")))
}

// write makes a file in the world's directory and returns its path.
func (w *world) write(name, text string) string {
	w.Helper()
	path := filepath.Join(w.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		w.Fatal(err)
	}
	return path
}

// kill ends every process of a host at once.
func (w *world) kill(host string) {
	w.Helper()
	if err := w.lab.Host(host).Kill(killSignal); err != nil {
		w.Fatal(err)
	}
}

// owners returns the hosts whose kernel has the address, among those that run something: a killed
// director's kernel keeps its addresses.
func (w *world) owners(addr netip.Addr, hosts ...string) []string {
	w.Helper()
	var out []string
	for _, name := range hosts {
		has, err := w.lab.Host(name).HasAddress(addr)
		if err != nil {
			w.Fatal(err)
		}
		if has {
			out = append(out, name)
		}
	}
	return out
}

// patience is how many times longer something may take where other tests, or others, use the processors:
// what does not happen does not happen later either.
const patience = 4

// eventually waits until ok returns "", which otherwise says what is still wrong. The limit is that of a
// machine that does nothing else.
func (w *world) eventually(limit time.Duration, what string, ok func() string) {
	w.Helper()
	w.check(poll.Until(context.Background(), limit*patience, what, poll.Empty(ok)))
}

// check ends the test at an error.
func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// owned waits until exactly the one given host (or any one, when "") of those has the address, and
// returns it.
func (w *world) owned(limit time.Duration, want string, addr netip.Addr, hosts ...string) string {
	w.Helper()
	var now []string
	w.eventually(limit, "one owner of "+addr.String(), func() string {
		now = w.owners(addr, hosts...)
		if len(now) == 1 && (want == "" || now[0] == want) {
			return ""
		}
		return fmt.Sprintf("owners %v, want one of %v (%q)", now, hosts, want)
	})
	return now[0]
}

// steady asserts that for a while the address has exactly this owner.
func (w *world) steady(d time.Duration, want string, addr netip.Addr, hosts ...string) {
	w.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if now := w.owners(addr, hosts...); len(now) != 1 || now[0] != want {
			w.Fatalf("owners of %s: %v, want %s all the time", addr, now, want)
		}
	}
}
