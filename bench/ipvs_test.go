package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/sim/uml"
)

// guestJob, in the environment, is a programming to measure: this program does so in a guest.
const guestJob = "QUORATE_BENCH_PROGRAM"

// programming is a daemon that fills the IPVS table of a kernel of its own.
type programming struct {
	Argv     []string
	Conf     string // without the change
	Changed  string // with one other weight, of the last real server; empty: the measurement ends before
	Services int
}

// programmed is what came of it.
type programmed struct {
	Start, Reload time.Duration // until the last entry is in the kernel
	MB            float64       // of all processes
}

// lastService of [servicesFile], and its real server that changes.
func lastService(n int) (ipvs.Key, netip.Addr) {
	i := n - 1
	return ipvs.Key{Protocol: ipvs.TCP,
			Addr: netip.AddrFrom4([4]byte{10, byte(i / 62500), byte(i / 250 % 250), byte(i%250 + 1)}), Port: 80},
		netip.AddrFrom4([4]byte{172, 19, byte(i / 250), byte(i%250 + 1)})
}

// program measures in the guest.
func program(text string) (out programmed, err error) {
	var p programming
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return out, err
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return out, err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return out, err
	}
	_ = exec.Command("modprobe", "-a", "ip_vs", "ip_vs_wlc").Run()
	b, err := kernel.OpenNetlink()
	if err != nil {
		return out, err
	}
	defer b.Close()
	key, server := lastService(p.Services)
	weight := func() int {
		if n, _, err := b.Count(ipvs.Key{}); err != nil || n < p.Services {
			return -1
		}
		t, err := b.Entries([]ipvs.Key{key})
		if err != nil || len(t) != 1 || len(t[0].Destinations) != 4 {
			return -1
		}
		for _, d := range t[0].Destinations {
			if d.Addr == server {
				return d.Weight
			}
		}
		return -1
	}
	wait := func(want int, limit time.Duration) (time.Duration, error) {
		for start := time.Now(); ; time.Sleep(2 * time.Millisecond) {
			if weight() == want {
				return time.Since(start), nil
			}
			if time.Since(start) > limit {
				return 0, fmt.Errorf("the last weight is %d after %v, want %d", weight(), limit, want)
			}
		}
	}
	var log bytes.Buffer
	c := exec.Command(p.Argv[0], p.Argv[1:]...)
	c.Stdout, c.Stderr = &log, &log
	if err := c.Start(); err != nil {
		return out, err
	}
	began := time.Now()
	defer func() {
		_ = c.Process.Signal(syscall.SIGTERM)
		_ = c.Wait()
		fmt.Printf("%s: started %s, full after %v, stopped %s\n%.3000s\n", p.Argv[0], began.Format(time.RFC3339Nano),
			out.Start, time.Now().Format(time.RFC3339Nano), log.String())
	}()
	if out.Start, err = wait(3, 3*time.Minute); err != nil {
		return out, fmt.Errorf("%w\n%.3000s", err, log.String())
	}
	t, err := b.Table()
	if err != nil {
		return out, err
	}
	n := 0
	for _, e := range t {
		n += len(e.Destinations)
	}
	if n != 4*p.Services {
		return out, fmt.Errorf("%d real servers in the kernel, want %d", n, 4*p.Services)
	}
	out.MB = memoryOf(descendants(c.Process.Pid))
	if p.Changed == "" {
		return out, nil
	}
	time.Sleep(5 * time.Second) // until it is at rest
	if err := os.Rename(p.Changed, p.Conf); err != nil {
		return out, err
	}
	if err := c.Process.Signal(syscall.SIGHUP); err != nil {
		return out, err
	}
	out.Reload, err = wait(7, time.Minute)
	return out, err
}

// inGuest has a daemon measured in a guest of its own.
func inGuest(b *testing.B, d daemon, services int, checks, reload bool) programmed {
	b.Helper()
	testenv.NeedUML(b)
	dir := b.TempDir()
	p := programming{Conf: filepath.Join(dir, "keepalived.conf"), Services: services}
	text := servicesFile(services)
	if !checks {
		text = withoutChecks(text)
	} else {
		text = strings.ReplaceAll(text, "delay_loop 6", "delay_loop 60")
	}
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			b.Fatal(err)
		}
	}
	write(p.Conf, text)
	if reload {
		p.Changed = p.Conf + ".new"
		at := strings.LastIndex(text, "weight 3")
		write(p.Changed, text[:at]+"weight 7"+text[at+len("weight 3"):])
	}
	for _, a := range d.argv(p.Conf, "a") {
		switch a {
		case "-P":
			a = "-C"
		case "-l":
			a = "-G" // without a syslogd it would write to the console, and without that there is no log at all
		}
		p.Argv = append(p.Argv, a)
	}
	job, err := json.Marshal(p)
	if err != nil {
		b.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	var out bytes.Buffer
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	code, err := uml.Run(ctx, uml.Job{Argv: []string{self}, Env: []string{guestJob + "=" + string(job)}, MemoryMB: 1024,
		Timeout: 5 * time.Minute, Stdout: &out})
	if os.Getenv("BENCH_LOG") != "" {
		fmt.Fprintln(os.Stderr, out.String())
	}
	var got programmed
	_, last, _ := strings.Cut(out.String(), "measured ")
	if err = errors.Join(err, json.Unmarshal([]byte(last), &got)); err != nil || code != 0 {
		b.Fatalf("%s: exit status %d, %v\n%.4000s", d.name, code, err, out.String())
	}
	return got
}

// withoutChecks takes the blocks of the checks out of a [servicesFile].
func withoutChecks(text string) string {
	var b strings.Builder
	for {
		before, rest, more := strings.Cut(text, "        TCP_CHECK {\n")
		b.WriteString(before)
		if !more {
			return b.String()
		}
		_, text, _ = strings.Cut(rest, "        }\n")
	}
}

// BenchmarkProgramming is the time until the IPVS table of a kernel has what the file says: from
// the start of the daemon, and after a reload with one other weight. Each daemon has a guest with
// one processor.
func BenchmarkProgramming(b *testing.B) {
	for _, c := range []struct {
		services      int
		start, reload float64 // bounds
	}{{1_000, 1.8, 1.9}, {10_000, 0.9, 0.4}} {
		n := c.services
		b.Run(fmt.Sprintf("%dx4", n), func(b *testing.B) {
			name := fmt.Sprintf("%d services, %d real servers: ", n, 4*n)
			rows := []row{{what: name + "start", unit: "s", most: c.start}, {what: name + "memory", unit: "MB"},
				{what: name + "reload with one other weight", unit: "ms", most: c.reload}}
			for range b.N * min(*rounds, 3) {
				for who, d := range []daemon{ours, peer} {
					got := inGuest(b, d, n, false, true)
					for i, v := range []float64{got.Start.Seconds(), got.MB, ms(got.Reload)} {
						rows[i].got[who] = append(rows[i].got[who], v)
					}
				}
			}
			judge(b, rows)
		})
	}
}
