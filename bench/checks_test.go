package bench

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

// Ports of the servers that are checked. Each is one listener for all addresses of 127.0.0.0/8.
const (
	tcpPort   = 8001
	httpPort  = 8002
	deafPort  = 8003 // nobody accepts: a SYN gets no answer
	firstPort = 8100 // of the servers that die; one listener for each
)

// checked is a configuration of n real servers, four to a service.
type checked struct {
	n         int
	kind      string // of the check
	every     time.Duration
	deadTenth bool // every tenth server does not answer
	victims   int  // servers that will die, in a service of their own
}

func (c checked) text() string {
	var b strings.Builder
	b.WriteString("global_defs {\n    router_id LVS\n}\n")
	service := func(addr string) {
		fmt.Fprintf(&b, "virtual_server %s 80 {\n    delay_loop %g\n    lb_algo wlc\n    lb_kind DR\n    protocol TCP\n", addr, c.every.Seconds())
	}
	server := func(addr, kind string, port int) {
		url := ""
		if kind == "HTTP_GET" {
			url = "            url {\n                path /\n                status_code 200\n            }\n"
		}
		fmt.Fprintf(&b, "    real_server %s 80 {\n        weight 3\n        %s {\n%s            connect_port %d\n            connect_timeout 1\n"+
			"            retry 1\n            delay_before_retry 1\n        }\n    }\n", addr, kind, url, port)
	}
	ports := map[string]int{"TCP_CHECK": tcpPort, "HTTP_GET": httpPort}
	for i := range c.n {
		if i%4 == 0 {
			service(fmt.Sprintf("10.%d.%d.%d", i/4/62500, i/4/250%250, i/4%250+1))
		}
		port := ports[c.kind]
		if c.deadTenth && i%10 == 9 {
			port = deafPort
		}
		server(fmt.Sprintf("127.%d.%d.%d", 1+i/62500, i/250%250, i%250+1), c.kind, port)
		if i%4 == 3 || i == c.n-1 {
			b.WriteString("}\n")
		}
	}
	if c.victims > 0 {
		service("10.200.0.1")
		for i := range c.victims {
			server(fmt.Sprintf("127.200.0.%d", i+1), "TCP_CHECK", firstPort+i)
		}
		b.WriteString("}\n")
	}
	return b.String()
}

// checking is one daemon that checks servers of this process.
type checking struct {
	*pair
	checked
	victim []net.Listener

	mu   sync.Mutex
	down map[int]time.Time // when the daemon has said so, of servers that die
}

// newChecking has the servers ready.
func newChecking(tb testing.TB, d daemon, c checked) *checking {
	tb.Helper()
	testenv.Need(tb, "keepalived")
	lab, err := netns.New(netns.Options{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = lab.Close() })
	k := &checking{pair: &pair{TB: tb, daemon: d, lab: lab}, checked: c, down: map[int]time.Time{}}
	k.conf = filepath.Join(tb.TempDir(), "keepalived.conf")
	k.try(os.WriteFile(k.conf, []byte(c.text()), 0o644))
	h, err := lab.AddHost("a", "10.9.0.1/24")
	k.try(err)
	// as many as a busy host has anyway; more cost memory and time of the kernel
	k.try(h.Sysctl("net.ipv4.tcp_max_tw_buckets", "20000"))
	k.try(h.Do(func() error { return k.serve(tcpPort, k.hangUp) }))
	k.try(h.Do(func() error { return k.serve(httpPort, answer) }))
	k.try(h.Do(func() error { return deaf(tb, deafPort) }))
	for i := range c.victims {
		ln, err := h.Listen("tcp4", fmt.Sprintf("127.200.0.%d:%d", i+1, firstPort+i))
		k.try(err)
		tb.Cleanup(func() { _ = ln.Close() })
		go func() {
			for {
				conn, err := ln.Accept()
				if err != nil {
					return
				}
				_ = conn.Close()
			}
		}()
		k.victim = append(k.victim, ln)
	}
	return k
}

// serve accepts connections. It looks for connections now and then: to wake a server for each would
// cost the process that connects, by the loopback device, what with servers on other machines it
// does not.
func (k *checking) serve(port int, then func(fd int)) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.Bind(fd, &unix.SockaddrInet4{Port: port}), unix.Listen(fd, 4096)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	k.Cleanup(cancel)
	go func() {
		defer unix.Close(fd)
		for ctx.Err() == nil {
			conn, _, err := unix.Accept4(fd, unix.SOCK_CLOEXEC)
			if errors.Is(err, unix.EAGAIN) {
				time.Sleep(2 * time.Millisecond)
				continue
			}
			if errors.Is(err, unix.ECONNABORTED) || errors.Is(err, unix.EINTR) {
				continue
			}
			if err != nil {
				return
			}
			then(conn)
		}
	}()
	return nil
}

func (*checking) hangUp(fd int) { _ = unix.Close(fd) }

// answer is a web server.
func answer(fd int) {
	go func() {
		f := os.NewFile(uintptr(fd), "client")
		defer f.Close()
		r := bufio.NewReader(f)
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			if strings.TrimSpace(line) == "" {
				break
			}
		}
		_, _ = io.WriteString(f, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\nok\n")
	}()
}

// deaf has a port whose queue of connections is full, so that the kernel drops further SYNs.
func deaf(tb testing.TB, port int) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	tb.Cleanup(func() { _ = unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Port: port}), unix.Listen(fd, 0)); err != nil {
		return err
	}
	c, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	tb.Cleanup(func() { _ = unix.Close(c) })
	return unix.Connect(c, &unix.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}})
}

// withoutIPVS, in the environment, is an error number: the program behind it in the arguments runs
// with a kernel whose IPVS socket options answer just that; 0 is a kernel that takes everything.
// keepalived does not start without IPVS, and the kernel that measures these checks well may have
// none; so it talks to nobody there.
const withoutIPVS = "QUORATE_BENCH_WITHOUT_IPVS"

// execWithoutIPVS becomes the program.
func execWithoutIPVS(errno uint32) error {
	const (
		ipvsFirst, ipvsLast = 1152, 1152 + 63 // IP_VS_BASE_CTL, see linux/ip_vs.h
		number, level, name = 0, 24, 32       // places in struct seccomp_data
	)
	load := func(at uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: at}
	}
	jump := func(kind uint16, k uint32, yes, no uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_K | kind, K: k, Jt: yes, Jf: no}
	}
	end := func(k uint32) unix.SockFilter { return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: k} }
	_ = os.Unsetenv(withoutIPVS)
	filter := []unix.SockFilter{
		load(number),
		jump(unix.BPF_JEQ, unix.SYS_SETSOCKOPT, 1, 0),
		jump(unix.BPF_JEQ, unix.SYS_GETSOCKOPT, 0, 5),
		load(level),
		jump(unix.BPF_JEQ, unix.IPPROTO_IP, 0, 3),
		load(name),
		jump(unix.BPF_JGE, ipvsFirst, 0, 1),
		jump(unix.BPF_JGT, ipvsLast, 0, 1),
		end(unix.SECCOMP_RET_ALLOW),
		end(unix.SECCOMP_RET_ERRNO | errno),
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread() // the filter is this thread's
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	// Without the flag the kernel would slow down the program in other ways, too.
	if _, _, no := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW,
		uintptr(unsafe.Pointer(&program))); no != 0 {
		return os.NewSyscallError("seccomp", no)
	}
	return os.NewSyscallError("execve", unix.Exec(os.Args[1], os.Args[1:], os.Environ()))
}

// launch starts the daemon with its health checks only.
func (k *checking) launch(parts ...string) {
	k.Helper()
	argv := append([]string{"/proc/self/exe"}, k.argv(k.conf, "a")...)
	argv = slices.DeleteFunc(argv, func(a string) bool { return a == "-P" })
	argv = append(argv, parts...)
	answer := strconv.Itoa(int(unix.ENOPROTOOPT))
	if k.name == peer.name {
		// without a syslogd it writes to the console, for which its checks wait
		argv, answer = append(argv, "-G"), "0"
	}
	c := k.lab.Host("a").Command(context.Background(), argv[0], argv[1:]...)
	c.Env = append(os.Environ(), withoutIPVS+"="+answer)
	r, w, err := os.Pipe()
	k.try(err)
	c.Stdout, c.Stderr = w, w
	k.try(c.Start())
	_ = w.Close()
	go func() { _ = c.Wait() }()
	go k.read(r)
}

var victimInLog = regexp.MustCompile(`(?:check\.down|Removing service).*127\.200\.0\.(\d+)\b`)

// read notes which servers the daemon calls dead.
func (k *checking) read(log io.ReadCloser) {
	defer log.Close()
	lines := bufio.NewScanner(log)
	for lines.Scan() {
		if os.Getenv("BENCH_LOG") != "" {
			fmt.Fprintln(os.Stderr, lines.Text())
		}
		if found := victimInLog.FindStringSubmatch(lines.Text()); found != nil {
			n, _ := strconv.Atoi(found[1])
			k.mu.Lock()
			if _, known := k.down[n-1]; !known {
				k.down[n-1] = time.Now()
			}
			k.mu.Unlock()
		}
	}
}

// connects is how many connections the host has begun.
func (k *checking) connects() int {
	k.Helper()
	var n int
	k.try(k.lab.Host("a").Do(func() error {
		text, err := os.ReadFile("/proc/thread-self/net/snmp")
		if err != nil {
			return err
		}
		var names []string
		for line := range strings.Lines(string(text)) {
			words := strings.Fields(line)
			if at := slices.Index(names, "ActiveOpens"); words[0] == "Tcp:" && at > 0 {
				n, err = strconv.Atoi(words[at])
				return err
			}
			names = words
		}
		return errors.New("no ActiveOpens in /proc/net/snmp")
	}))
	return n
}

// steady measures what checks cost after the first round of all of them, and then how late they
// are.
func (k *checking) steady(d time.Duration) (perCheck time.Duration, megabytes float64, late time.Duration) {
	k.Helper()
	time.Sleep(k.every + 3*time.Second)
	n, used := k.connects(), k.used([]string{"a"})
	time.Sleep(d)
	n, used[0] = k.connects()-n, k.used([]string{"a"})[0]-used[0]
	if n == 0 {
		k.Fatalf("%s checked nothing in %v", k.name, d)
	}
	return used[0] / time.Duration(n), k.memory("a"), k.lateness(d/2 + k.every)
}

// lateness is how much longer than the configured interval it took until a server was checked
// again, the worst of a hundred.
func (k *checking) lateness(d time.Duration) time.Duration {
	k.Helper()
	var fd int
	k.try(k.lab.Host("a").Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC,
			int(binary.NativeEndian.Uint16([]byte{unix.ETH_P_IP >> 8, unix.ETH_P_IP & 0xff})))
		return err
	}))
	defer unix.Close(fd)
	// SKF_AD_OFF + SKF_AD_PKTTYPE; behind an IP header without options
	const pktType, tcpFlags = 0xfffff004, 33
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: pktType},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.PACKET_HOST, Jf: 3}, // the loopback device shows each packet twice
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: tcpFlags},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: 2, Jf: 1}, // SYN
		{Code: unix.BPF_RET | unix.BPF_K, K: 40},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	}
	k.try(unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(filter)),
			Filter: &filter[0]}))
	k.try(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20))
	k.try(unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 100_000}))
	last := map[[4]byte]time.Time{}
	var gaps []time.Duration
	buf := make([]byte, 64)
	for end := time.Now().Add(d); time.Now().Before(end); {
		n, _, err := unix.Recvfrom(fd, buf, 0)
		if err != nil || n < 40 {
			continue // nobody was checked for a while
		}
		now, server := time.Now(), [4]byte(buf[16:20])
		if at, known := last[server]; known {
			gaps = append(gaps, now.Sub(at))
		}
		last[server] = now
	}
	if len(gaps) == 0 {
		k.Fatalf("%s checked no server twice in %v", k.name, d)
	}
	slices.Sort(gaps)
	return max(0, gaps[len(gaps)*99/100]-k.every)
}

// detection kills the servers that are there for it, one after the other, and returns the longest
// time until the daemon has said so.
func (k *checking) detection() time.Duration {
	k.Helper()
	k.mu.Lock()
	clear(k.down) // a machine that is too busy has taken some for dead before
	k.mu.Unlock()
	var died []time.Time
	for _, ln := range k.victim {
		died = append(died, time.Now())
		k.try(ln.Close())
		time.Sleep(k.every / 7)
	}
	for end := time.Now().Add(k.every + 10*time.Second); ; time.Sleep(10 * time.Millisecond) {
		k.mu.Lock()
		n := len(k.down)
		var longest time.Duration
		for i, at := range k.down {
			longest = max(longest, at.Sub(died[i]))
		}
		k.mu.Unlock()
		if n == len(k.victim) {
			return longest
		}
		if time.Now().After(end) {
			k.Fatalf("%s noticed %d of %d dead servers", k.name, n, len(k.victim))
		}
	}
}

// BenchmarkChecks has both daemons check real servers, one after the other, on a kernel without
// IPVS.
func BenchmarkChecks(b *testing.B) {
	for _, c := range []checked{{n: 1_000, kind: "TCP_CHECK"}, {n: 10_000, kind: "TCP_CHECK"},
		{n: 1_000, kind: "HTTP_GET"}} {
		c.every, c.victims = 2*time.Second, 20
		b.Run(fmt.Sprintf("%s-%d", c.kind, c.n), func(b *testing.B) {
			name := fmt.Sprintf("%d %s/s", c.n/2, c.kind)
			rows := []row{{what: name + ": CPU per check", unit: "us", most: 0.65},
				{what: name + ": memory", unit: "MB", most: 2.5},
				{what: name + ": lateness, 99 of 100", unit: "ms", most: 0.5},
				{what: name + ": a dead server is noticed, bound 3 s", unit: "s", most: 1.1}}
			for range b.N * min(*rounds, 3) {
				for who, d := range []daemon{ours, peer} {
					k := newChecking(b, d, c)
					k.launch("-C")
					cpu, memory, late := k.steady(10 * time.Second)
					for i, v := range []float64{ms(cpu) * 1000, memory, ms(late), k.detection().Seconds()} {
						rows[i].got[who] = append(rows[i].got[who], v)
					}
					_ = k.lab.Close()
				}
			}
			judge(b, rows)
		})
	}
}

// judge adds rows to the table at the end, and fails for those that are missed.
func judge(b *testing.B, rows []row) {
	b.Helper()
	for _, r := range rows {
		table = append(table, r)
		fmt.Printf("\n%s: ours %s, peer %s %s, ratio %s\n", r.what, span(r.got[0]), span(r.got[1]), r.unit,
			r.ratio())
		if r.missed() {
			b.Errorf("%s: the ratio is %s, want at most %g", r.what, r.ratio(), r.most)
		}
	}
	b.ReportMetric(0, "ns/op")
}

// BenchmarkManyChecks has both daemons run whole, with 40,000 checks a minute and every tenth
// server silent, side by side.
func BenchmarkManyChecks(b *testing.B) {
	c := checked{n: 40_000, kind: "TCP_CHECK", every: time.Minute, deadTenth: true}
	rows := []row{{what: "40,000 checks a minute, a tenth dead: memory", unit: "MB", most: 2.8},
		{what: "40,000 checks a minute, a tenth dead: CPU per check", unit: "us", most: 0.5}}
	var wg sync.WaitGroup
	for who, d := range []daemon{ours, peer} {
		k := newChecking(b, d, c)
		k.launch()
		wg.Go(func() {
			time.Sleep(c.every + 5*time.Second)
			n, used := k.connects(), k.used([]string{"a"})
			time.Sleep(c.every)
			rows[0].got[who] = []float64{k.memory("a")}
			rows[1].got[who] = []float64{ms(k.used([]string{"a"})[0]-used[0]) * 1000 / float64(k.connects()-n)}
		})
	}
	wg.Wait()
	judge(b, rows)
}
