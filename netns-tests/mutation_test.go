package netnstests

import (
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/base/textdiff"
	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

var (
	firstMutation = flag.Uint64("first-mutation", 0, "the first seed of TestMutatedFiles")
	mutations     = flag.Uint64("mutations", 0, "how many seeds TestMutatedFiles runs, if not the usual number")
)

// failedMutations have each found a difference: an instance without an interface, a quote before an instance's name,
// a word after a sync group's name, a route without "via", a command that begins with a space, and a repeated instance
// without its {.
var failedMutations = []uint64{1432, 1486, 10892798116, 10892798161, 10892798965, 10892799160, 10892799183}

// mutationsAtOnce is how many files run at the same time.
const mutationsAtOnce = 14

// Wherever keepalived starts with a file that has a mistake, clusterd under that name holds the same addresses and
// routes, sends the same adverts and makes the same notify calls, or it refuses to replace keepalived.
func TestMutatedFiles(t *testing.T) {
	t.Parallel()
	needLab(t)
	testenv.Need(t, "keepalived")
	occupy(t, inNamespaces, estimate(t))
	count := uint64(testenv.SoakSize(len(mistakes), 1400))
	if *mutations > 0 {
		count = *mutations
	}
	first := *firstMutation + testenv.SoakSeeds(count)
	var all sync.WaitGroup
	slots, seen := make(chan struct{}, mutationsAtOnce), map[string]bool{}
	seeds := slices.Clone(failedMutations)
	for seed := first; seed < first+count; seed++ {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		text, description := mutate(seed)
		if seen[text] {
			continue
		}
		seen[text] = true
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				defer func() {
					if t.Failed() {
						t.Logf("%s:\n%s", description,
							textdiff.Unified("valid", "mutated", validFiles[seed%uint64(len(validFiles))]+"\n", text))
					}
				}()
				compareDaemons(t, text)
			})
		})
	}
	all.Wait()
}

func compareDaemons(t *testing.T, text string) {
	theirs := startAlone(t, false, text)
	files := config.Files{"/k.conf": strings.ReplaceAll(text, "DIR", theirs.dir)}
	cfg, found := config.ParseAsKeepalived("/k.conf", files, config.Options{})
	var ours *loneDaemon
	if !found.HasErrors() {
		checkConversion(t, files, cfg)
		ours = startAlone(t, true, text)
	}
	const election, check = 4200 * time.Millisecond, 2200 * time.Millisecond // the longest pauses between two events
	if ours == nil {
		if settle(election, theirs.ended, theirs); theirs.ended() || theirs.observe() == "" || onlyCheckerExits(found) {
			t.Log("neither daemon runs an instance")
			return
		}
		t.Fatalf("keepalived runs the file, but clusterd refuses it: %s", found.Errors())
	}
	if dropped := cfg.Dropped(); len(dropped) > 0 {
		if settle(check, ours.ended, ours); ours.ended() {
			t.Error("clusterd has ended")
		}
		t.Logf("take-over refuses: %s", dropped.Errors())
		return
	}
	both := []*loneDaemon{theirs, ours}
	agree := func(when string) {
		t.Helper()
		if want, got := theirs.observe(), ours.observe(); want != got {
			t.Fatalf("%s:\n%s", when, textdiff.Unified("keepalived", "clusterd", want, got))
		}
	}
	if settle(election, theirs.ended, both...); theirs.ended() {
		t.Log("keepalived does not start")
		return
	}
	agree("after the start")
	for _, d := range both {
		d.write("broken", "")
		d.write("weight", "20\n")
	}
	settle(check, theirs.ended, both...)
	agree("after the check has failed")
	for _, d := range both {
		d.check(d.cmd.Process.Signal(termSignal))
	}
	for _, d := range both {
		d.eventually(20*time.Second, "the daemon stops", func() string {
			if d.ended() {
				return ""
			}
			return "it runs"
		})
	}
	settle(0, func() bool { return false }, both...)
	agree("after the stop")
	t.Log("the daemons agree")
}

// settle waits until the daemons have done the same, and then nothing new for a while. It gives up after 20 s
// more, or once the comparison is moot.
func settle(quiet time.Duration, moot func() bool, daemons ...*loneDaemon) {
	last, changed := "", time.Now()
	for limit := changed.Add(quiet + 20*time.Second); time.Now().Before(limit) && !moot(); {
		var seen []string
		for _, d := range daemons {
			seen = append(seen, d.observe())
		}
		if seen = slices.Compact(seen); len(seen) > 1 || seen[0] != last {
			last, changed = seen[0], time.Now()
		} else if time.Since(changed) >= quiet {
			return
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// onlyCheckerExits reports whether the errors are in a virtual server. keepalived exits with those too, but here
// it runs without its checker, which needs IPVS.
func onlyCheckerExits(found config.Diagnostics) bool {
	ofLVS := strings.Fields("virtual_server real_server lb_algo lb_kind protocol connect_timeout")
	return !slices.ContainsFunc(found, func(d config.Diagnostic) bool { return !slices.Contains(ofLVS, d.Keyword) })
}

// checkConversion fails unless import and --convert give the same configuration as the daemon, or refuse the file.
func checkConversion(t *testing.T, files config.Files, runs *config.Config) {
	text, found := config.Merge("merged", []string{"d1"}, map[string]string{"d1": "/k.conf"},
		func(string) config.Source { return files })
	if found.HasErrors() {
		return
	}
	merged, _ := config.Parse("merged", config.Files{"merged": text}, config.Options{})
	if changes := diff.Of(runs, merged); len(changes) > 0 {
		t.Errorf("import changes %v:\n%s", changes, text)
	}
}

// loneDaemon is a daemon that is alone on its network with a peer, which records its adverts.
type loneDaemon struct {
	*world
	cmd *netns.Cmd

	mu      sync.Mutex
	adverts map[byte]string // the last one of each VRID
}

func startAlone(t *testing.T, ours bool, text string) *loneDaemon {
	d := &loneDaemon{world: openWorld(t, netns.Options{}, "d1", "d2"), adverts: map[byte]string{}}
	d.write("weight", "0\n")
	d.write("calls", "")
	for name, script := range map[string]string{
		"notify": `echo "notify $*" | sed 's/ [0-9]*$//' >>DIR/calls`, // the priority depends on the check's timing
		"check":  "test ! -e DIR/broken",
	} {
		d.check(os.Chmod(d.write(name, "#!/bin/sh\n"+strings.ReplaceAll(script, "DIR", d.dir)+"\n"), 0o755))
	}
	d.recordAdverts()
	file := d.write("k.conf", strings.ReplaceAll(text, "DIR", d.dir))
	d.cmd = d.start("d1", d.keepalivedProgram(ours), "-n", "-l", "-R", "-P", "-f", file)
	d.eventually(20*time.Second, "the daemon logs its start", func() string {
		return lacks(string(readFile(d, filepath.Join(d.dir, "d1.log"))), "\n")
	})
	return d
}

func (d *loneDaemon) ended() bool {
	list, err := d.lab.Host("d1").Processes()
	d.check(err)
	return !slices.ContainsFunc(list, func(p netns.Process) bool { return p.PID == d.cmd.Process.Pid })
}

func (d *loneDaemon) recordAdverts() {
	const protoVRRP = 112
	var fd int
	d.check(d.lab.Host("d2").Do(func() (err error) {
		ip := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP))
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(ip))
		return err
	}))
	socket := os.NewFile(uintptr(fd), "adverts")
	d.Cleanup(func() { _ = socket.Close() })
	go func() {
		packet := make([]byte, 2048)
		for n, err := socket.Read(packet); err == nil; n, err = socket.Read(packet) {
			if n >= 28 && packet[9] == protoVRRP {
				to, vrid := netip.AddrFrom4([4]byte(packet[16:])), packet[21]
				d.mu.Lock()
				d.adverts[vrid] = fmt.Sprintf("advert to %v: % x", to, packet[20:n])
				d.mu.Unlock()
			}
		}
	}()
}

// observe returns what the daemon has done: its addresses, routes, last adverts and notify calls.
func (d *loneDaemon) observe() string {
	d.mu.Lock()
	lines := slices.Collect(maps.Values(d.adverts))
	d.mu.Unlock()
	addresses, err := d.lab.Host("d1").Addresses("eth0")
	d.check(err)
	for _, a := range addresses {
		if a.Addr() != d.lab.Host("d1").Addr() {
			lines = append(lines, "address "+a.String())
		}
	}
	d.check(d.lab.Host("d1").Do(func() error {
		routes, err := netlink.RouteList(nil, netlink.FAMILY_V4)
		for _, r := range routes {
			if r.Protocol != unix.RTPROT_KERNEL {
				lines = append(lines, fmt.Sprintf("route %v via %v", r.Dst, r.Gw))
			}
		}
		return err
	}))
	lines = append(lines, strings.Split(string(readFile(d, filepath.Join(d.dir, "calls"))), "\n")...)
	slices.Sort(lines)
	return strings.TrimSpace(strings.Join(lines, "\n"))
}

// take-over leaves a keepalived running if quorate would act on other lines of its file.
func TestTakeOverRefusesDroppedLines(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ old, now, want string }{
		"repeated VIP":  {"2.241/24", "2.240/24", "k.conf:28:9: error: 192.168.2.240 is already listed"},
		"escaped quote": {"notify master", `notify \"master`, "k.conf:30:5: error: the quote that starts here"},
		"no user":       {"script_user root", "enable_script_security", "no keepalived_script account"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needLab(t)
			occupy(t, inNamespaces, estimate(t))
			d := startAlone(t, false, strings.Replace(validFiles[0], c.old, c.now, 1))
			d.owned(20*time.Second, "d1", vip, "d1")
			r := d.tryCtl("d1", "take-over")
			missing := lacks(strings.Join(strings.Fields(r.err), " "), c.want)
			if r.code != 4 || missing != "" || d.ended() {
				t.Errorf("exit code %d, %s", r.code, missing)
			}
		})
	}
}
