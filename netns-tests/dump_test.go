package netnstests

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// exporterWait is how long keepalived-exporter waits between its signal and reading the file.
const exporterWait = 10 * time.Millisecond

// dumpers starts the real keepalived, the package's standalone daemon and a member's keepalived. Each has a
// host and VRIDs of its own.
func dumpers(t testing.TB, instances int) map[string]embedded {
	w := newWorld(t, "d1", "d2", "d3")
	conf := func(host int) string {
		var b strings.Builder
		for k := range instances {
			fmt.Fprintf(&b, "vrrp_instance VI_%d {\n interface eth0\n virtual_router_id %d\n"+
				" virtual_ipaddress {\n 10.%d.0.%d\n }\n}\n", k, 80*host+k+1, host, k+1)
		}
		return b.String()
	}
	all := map[string]embedded{"keepalived": w.embed("d2", "real", false, conf(1)),
		"standalone": w.embed("d3", "standalone", true, conf(2))}

	runDir, file := w.director("d1").RunDir, w.write("d1.conf", conf(0))
	w.wrapper = []string{"env", "TMPDIR=" + runDir} // as in clusterd.service
	w.formServing(file, "d1")
	member := embedded{w, filepath.Join(w.dir, "member")}
	w.check(os.Mkdir(member.dir, 0o755))
	w.wrapper = []string{"unshare", "--mount", "sh", "-ec", fmt.Sprintf(`mount -t tmpfs lib /var/lib
ln -s %s /var/lib/quorate; ln -s %s /run/quorate; echo $$ >%s/pid; exec "$@"`,
		w.stateDir("d1"), runDir, member.dir), "sh"}
	w.start("d1", "env", "TMPDIR="+member.dir, w.keepalivedProgram(true), "-nl", "-f", file)
	w.eventually(20*time.Second, "keepalived holds its place", func() string {
		return lacks(w.logOf("d1"), "This host is a cluster member")
	})
	all["member"] = member
	w.owned(15*time.Second, "d1", netip.MustParseAddr("10.0.0.1"), "d1")
	return all
}

// dump returns the time from a signal until the daemon has closed the file.
func (e embedded) dump(sig syscall.Signal, name string) time.Duration {
	e.w.Helper()
	notes, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	e.w.check(err)
	events := os.NewFile(uintptr(notes), "inotify")
	defer events.Close()
	_, err = unix.InotifyAddWatch(notes, e.dir, unix.IN_CLOSE_WRITE)
	e.w.check(errors.Join(err, events.SetDeadline(time.Now().Add(time.Minute))))
	began := time.Now()
	e.signal(sig)
	for buf := make([]byte, 4096); ; {
		n, err := events.Read(buf)
		e.w.check(err)
		if strings.Contains(string(buf[:n]), name+"\x00") {
			return time.Since(began)
		}
	}
}

var dumpSignals = map[string]syscall.Signal{"keepalived.data": syscall.SIGUSR1,
	"keepalived.stats": syscall.SIGUSR2}

// Every signal to a member's keepalived brings a new, complete dump.
func TestDumpsOfMember(t *testing.T) {
	t.Parallel()
	member := dumpers(t, 2)["member"]
	for range 20 {
		for name, sig := range dumpSignals {
			_ = os.Remove(filepath.Join(member.dir, name)) // it is missing in the first round
			member.dump(sig, name)
			if wrong := lacks(member.read(name), "VI_0", "VI_1"); wrong != "" {
				t.Fatal(wrong)
			}
		}
	}
}

// Measures the time from a signal to the dump file, for the three daemons in turn.
//
//	go test ./netns-tests -run '^$' -bench Dumps -benchtime 1x -v
func BenchmarkDumps(b *testing.B) {
	for _, instances := range []int{1, 50} {
		b.Run(fmt.Sprint(instances, "-instances"), func(b *testing.B) {
			daemons, took := dumpers(b, instances), map[string][]time.Duration{}
			for range 200 {
				for name, sig := range dumpSignals {
					for daemon, e := range daemons {
						took[name+" "+daemon] = append(took[name+" "+daemon], e.dump(sig, name))
						time.Sleep(exporterWait)
					}
				}
			}
			for _, key := range slices.Sorted(maps.Keys(took)) {
				list := slices.Sorted(slices.Values(took[key]))
				ms := func(percent int) float64 { return list[(len(list)-1)*percent/100].Seconds() * 1000 }
				inTime, _ := slices.BinarySearch(list, exporterWait)
				b.Logf("%-28s median %5.2f ms, 90 %% %5.2f, 99 %% %5.2f, longest %5.2f; %d of %d too late",
					key, ms(50), ms(90), ms(99), ms(100), len(list)-inTime, len(list))
			}
		})
	}
}
