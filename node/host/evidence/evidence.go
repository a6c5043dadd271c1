package evidence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node/host/examine"
)

// Limit is how long it takes at most.
const Limit = 10 * time.Second

const (
	// walkLimit bounds a walk through /proc, which is slow on a busy host, or on one with many interfaces or processes.
	walkLimit = Limit / 4
	outOfTime = "truncated at the time limit"
)

const (
	maxPiece = 300 << 10 // bytes of one text
	maxLog   = 1 << 20
	maxAll   = 5 << 19 // what directors send each other is bounded
	maxLine  = 4000
	pause    = 2 * time.Second // for the connections of IPVS
)

// commands are those of the host. A log is cut at its beginning, everything else at its end.
var commands = []struct {
	name  string
	argvs [][]string
	log   bool
}{
	{"log.txt", [][]string{{"journalctl", "-u", "clusterd", "--since", "-SINCE", "--no-pager", "-o", "short-iso-precise"}}, true},
	{"kernel/log.txt", [][]string{{"journalctl", "-k", "--since", "-SINCE", "--no-pager", "-o", "short-iso-precise"}}, true},
	{"kernel/addresses.txt", [][]string{{"ip", "-d", "-s", "address"}}, false},
	{"kernel/routes.txt", [][]string{{"ip", "route", "show", "table", "all"}, {"ip", "-6", "route", "show", "table", "all"}}, false},
	{"kernel/rules.txt", [][]string{{"ip", "rule"}, {"ip", "-6", "rule"}}, false},
	{"kernel/neighbours.txt", [][]string{{"ip", "neighbour"}}, false},
	{"kernel/multicast.txt", [][]string{{"ip", "maddress"}}, false},
	{"kernel/sockets.txt", [][]string{{"ss", "-lntuwp"}}, false},
	{"kernel/nftables.txt", [][]string{{"nft", "-a", "list", "ruleset"}}, false},
	{"kernel/iptables.txt", [][]string{{"iptables-save", "-c"}, {"ip6tables-save", "-c"}}, false},
	{"service.txt", [][]string{{"systemctl", "show", "clusterd", "keepalived", "-p",
		"Id,LoadState,ActiveState,SubState,UnitFileState,NRestarts,Result,ExecMainStartTimestamp,LimitNOFILE,LimitMEMLOCK,MemoryCurrent"},
		{"timedatectl", "show"}}, false},
}

// files are what the kernel shows as text.
var files = []struct {
	name, about string
	paths       []string
}{
	{"host.txt", "kernel and OS versions, load, memory, " +
		"resource pressure (PSI)", []string{"/proc/version", "/etc/os-release",
		"/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/swaps",
		"/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory"}},
	{"kernel/ipvs.txt", "IPVS services and real servers", []string{"/proc/thread-self/net/ip_vs",
		"/proc/thread-self/net/ip_vs_stats"}},
	{"kernel/counters.txt", "interface, IP, TCP, UDP and conntrack counters",
		[]string{"/proc/thread-self/net/dev", "/proc/thread-self/net/snmp", "/proc/thread-self/net/netstat",
			"/proc/thread-self/net/sockstat", "/proc/thread-self/net/softnet_stat",
			"/proc/thread-self/net/stat/nf_conntrack",
			"/proc/sys/net/netfilter/nf_conntrack_count", "/proc/sys/net/netfilter/nf_conntrack_max"}},
}

// Host gathers what there is, as far as this process may. The logs go back as far as since.
func Host(ctx context.Context, clean *Scrubber, since time.Duration) (out []Piece) {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	left := maxAll
	add := func(p Piece, text string, most int, log bool) {
		text = clean.Clean(text)
		most = min(most, left)
		if len(text) > most {
			p.Cut = true
			if log {
				text = text[len(text)-most:]
			} else {
				text = text[:most]
			}
		}
		left -= len(text)
		if text != "" {
			p.Lines = lines(text)
		}
		out = append(out, p)
	}
	for _, f := range files {
		text, err := read(f.paths)
		add(Piece{Name: f.name, About: f.about, Missing: err}, text, maxPiece, false)
	}
	text, err := sysctls(ctx)
	add(Piece{Name: "kernel/sysctls.txt", About: "network settings, excluding secrets", Missing: err}, text,
		maxPiece, false)
	text, err = connections(ctx)
	add(Piece{Name: "kernel/connections.txt",
		About: "connections through IPVS, counted by service, real server and state", Missing: err},
		text, maxPiece, false)
	text, err = processes(ctx)
	add(Piece{Name: "processes.txt", About: "state and privileges of the clusterd processes", Missing: err}, text,
		maxPiece, false)
	for _, c := range commands {
		text, about, err := run(ctx, c.argvs, since)
		most := maxPiece
		if c.log {
			most = maxLog
		}
		add(Piece{Name: c.name, About: about, Missing: err}, text, most, c.log)
	}
	return out
}

// lines splits a text; none is longer than directors pass on.
func lines(text string) (out []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		out = append(out, line[:min(len(line), maxLine)])
	}
	return out
}

func run(ctx context.Context, argvs [][]string, since time.Duration) (text, about, missing string) {
	var b strings.Builder
	var names []string
	for _, argv := range argvs {
		argv = slices.Clone(argv)
		for i := range argv {
			argv[i] = strings.ReplaceAll(argv[i], "SINCE", fmt.Sprintf("%ds", int(since.Seconds())))
		}
		names = append(names, strings.Join(argv, " "))
		out, err := examine.Output(ctx, argv...)
		if len(argvs) > 1 {
			fmt.Fprintf(&b, "$ %s\n", strings.Join(argv, " "))
		}
		b.WriteString(out)
		if errors.Is(err, exec.ErrNotFound) {
			err = fmt.Errorf("program %s is not installed", argv[0])
		}
		if err != nil && missing == "" {
			missing = strings.Join(strings.Fields(err.Error()), " ")
		}
	}
	return b.String(), strings.Join(names, "; "), missing
}

func read(paths []string) (text, missing string) {
	var b strings.Builder
	for _, path := range paths {
		t, err := os.ReadFile(path)
		if err != nil {
			missing = err.Error()
			continue
		}
		if len(paths) > 1 {
			fmt.Fprintf(&b, "== %s\n", path)
		}
		b.Write(t)
	}
	if b.Len() > 0 {
		missing = ""
	}
	return b.String(), missing
}

// sysctls are those of the network. Some are keys.
func sysctls(ctx context.Context) (text, missing string) {
	ctx, cancel := context.WithTimeout(ctx, walkLimit)
	defer cancel()
	var b strings.Builder
	for _, root := range []string{"/proc/sys/net/ipv4", "/proc/sys/net/ipv6", "/proc/sys/net/netfilter",
		"/proc/sys/net/core"} {
		_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || strings.Contains(path, "secret") || strings.Contains(path, "key") {
				return nil //nolint:nilerr // the others are wanted all the same
			}
			if v, err := os.ReadFile(path); err == nil {
				fmt.Fprintf(&b, "%s = %s\n", strings.TrimPrefix(path, "/proc/sys/"),
					strings.ReplaceAll(strings.TrimSpace(string(v)), "\n", " "))
			}
			return ctx.Err()
		})
		if ctx.Err() != nil {
			return b.String(), outOfTime
		}
	}
	return b.String(), ""
}

// connections counts them: who the clients are is nobody's business.
func connections(ctx context.Context) (text, missing string) {
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	count := map[string]int{}
	err := kernel.Conns(ctx, func(c ipvs.Conn) {
		count[fmt.Sprintf("%s %s -> %s %s", c.Protocol, c.Virtual, c.Server, c.State)]++
	})
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(count)) {
		fmt.Fprintf(&b, "%7d %s\n", count[key], key)
	}
	if err != nil {
		return b.String(), err.Error()
	}
	return b.String(), ""
}

// processes shows those of clusterd, but neither their environment nor their arguments.
func processes(ctx context.Context) (text, missing string) {
	ctx, cancel := context.WithTimeout(ctx, walkLimit)
	defer cancel()
	var b strings.Builder
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		if ctx.Err() != nil {
			return b.String(), outOfTime
		}
		name, _ := os.ReadFile(dir + "/comm")
		if !strings.HasPrefix(string(name), "clusterd") {
			continue
		}
		fmt.Fprintf(&b, "== %s %s", filepath.Base(dir), name)
		for _, file := range []string{"status", "limits", "schedstat", "cgroup"} {
			text, _ := os.ReadFile(filepath.Join(dir, file))
			b.Write(text)
		}
		threads, _ := filepath.Glob(dir + "/task/*")
		for _, t := range threads {
			wait, _ := os.ReadFile(t + "/wchan")
			stack, _ := os.ReadFile(t + "/stack")
			fmt.Fprintf(&b, "thread %s waits in %s\n%s", filepath.Base(t), wait, stack)
		}
	}
	return b.String(), ""
}

// Stacks is what every goroutine of this process does, a line for each line.
func Stacks() []string {
	buf := make([]byte, maxPiece)
	return append([]string{fmt.Sprintf("pid %d, %d goroutines", os.Getpid(), runtime.NumGoroutine())},
		lines(string(buf[:runtime.Stack(buf, true)]))...)
}
