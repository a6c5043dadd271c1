package examine

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/conntab"
	"quorate/internal/base/sibling"
	"quorate/internal/program/dropin"
	"quorate/ipvs"
	"quorate/ipvs/kernel"
	"quorate/node/doctor"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/proc"
)

// Limit is how long an examination takes at most.
const Limit = 8 * time.Second

// connsLimit is for reading the connections of IPVS, of which there may be millions.
const connsLimit = 2 * time.Second

// Host looks at the host, as far as this process may. stateDir is that of clusterd. What is about
// the network is about the calling thread's namespace.
func Host(ctx context.Context, c doctor.Case, stateDir string) (f doctor.Facts) {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	if os.Geteuid() != 0 {
		f.Unseen = append(f.Unseen,
			"the firewall, other users' processes and the network path to other directors (these checks "+
				"need root; run clusterctl doctor with sudo)")
	}
	interfaces(&f)
	var heard sync.WaitGroup
	if c.Listen > 0 && c.Config != nil && os.Geteuid() == 0 {
		heard.Go(func() {
			var err error
			if f.Heard, err = adverts(ctx, c); err == nil {
				f.Listened = true
			}
		})
	}
	sysctls(&f)
	defaultRoutes(&f)
	modules(&f, doctor.Modules(c.Config))
	firewalls(ctx, &f)
	f.Listening = Listening()
	f.Vendor = vendor()
	if len(c.Serves) > 0 {
		return f
	}
	f.Synced = synced()
	placeholder := 0
	if pidFile := dropin.Follows(stateDir); stateDir != "" && pidFile != "" {
		f.FollowsKeepalived, placeholder = true, dropin.Running(pidFile)
	}
	f.OtherVRRP = others(placeholder)
	f.Running = running()
	f.Swap = lines("/proc/swaps") > 1
	f.Boot = boot()
	f.NoSpeaker = noSpeaker(c.Config)
	f.State = disk(stateDir)
	tables(&f)
	features(&f, c.Config)
	f.Named = namedIn(c.Config)
	stuck(ctx, &f, c.Config, math.MaxInt)
	twin(&f, c.Self.Addr())
	f.Paths = paths(ctx, &f, c.Peers)
	heard.Wait()
	return f
}

// ClientFacts gathers what doctor.ClientPath needs.
func ClientFacts(ctx context.Context, cfg *config.Config) (f doctor.Facts) {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	interfaces(&f)
	sysctls(&f)
	defaultRoutes(&f)
	firewalls(ctx, &f)
	conntrack(&f.Tables)
	sample := 2000 // this runs in the background, where reading a large table would cost more than sync does
	if cfg != nil {
		for _, v := range cfg.VirtualServers {
			sample += 50 * len(v.RealServers)
		}
	}
	stuck(ctx, &f, cfg, sample)
	return f
}

// noSpeaker says why clusterbgp cannot be found, if the configuration has a bgp block.
func noSpeaker(c *config.Config) string {
	if c != nil && c.Cluster.BGP != nil {
		if _, err := sibling.Find("", sibling.Clusterbgp); err != nil {
			return err.Error()
		}
	}
	return ""
}

func sysctls(f *doctor.Facts) {
	f.Sysctls = map[string]string{}
	for _, name := range doctor.Sysctls(slices.Collect(maps.Keys(f.Interfaces))) {
		if b, err := os.ReadFile("/proc/sys/" + name); err == nil {
			f.Sysctls[name] = strings.TrimSpace(string(b))
		}
	}
}

func interfaces(f *doctor.Facts) {
	f.Interfaces = map[string]doctor.Interface{}
	list, err := net.Interfaces()
	if err != nil {
		f.Unseen = append(f.Unseen, "interfaces: "+err.Error())
	}
	for _, i := range list {
		v := doctor.Interface{Up: i.Flags&net.FlagUp != 0, Dark: i.Flags&net.FlagRunning == 0, MTU: i.MTU, LRO: joinsPackets(i.Name)}
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				v.Addrs = append(v.Addrs, p)
			}
		}
		if i.Flags&net.FlagLoopback != 0 {
			v.Addrs = keptaddr.Without(v.Addrs)
		}
		f.Interfaces[i.Name] = v
	}
}

func defaultRoutes(f *doctor.Facts) {
	for six, family := range map[bool]int{false: unix.AF_INET, true: unix.AF_INET6} {
		list, err := netlink.RouteListFiltered(family, &netlink.Route{Table: unix.RT_TABLE_MAIN},
			netlink.RT_FILTER_TABLE)
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			f.Unseen = append(f.Unseen, "routes: "+err.Error())
		}
		best := -1
		for _, r := range list {
			if r.Dst != nil {
				if ones, _ := r.Dst.Mask.Size(); ones > 0 {
					continue
				}
			}
			l, err := netlink.LinkByIndex(r.LinkIndex)
			if err != nil || best >= 0 && r.Priority >= best {
				continue
			}
			if best = r.Priority; six {
				f.Default6 = l.Attrs().Name
			} else {
				f.Default, f.MSS = l.Attrs().Name, r.AdvMSS
			}
		}
	}
}

// modules reads what depmod(8) has written. A module that is loaded or built in may be missing
// there.
func modules(f *doctor.Facts, wanted map[string]string) {
	f.Modules = map[string]doctor.Module{}
	var u unix.Utsname
	_ = unix.Uname(&u)
	f.Kernel = unix.ByteSliceToString(u.Release[:])
	dir := "/lib/modules/" + f.Kernel
	known := map[string]doctor.Module{}
	read := func(file string, state doctor.Module) error {
		b, err := os.ReadFile(filepath.Join(dir, file))
		for line := range strings.Lines(string(b)) {
			path, _, _ := strings.Cut(strings.TrimSpace(line), ":")
			name, _, _ := strings.Cut(filepath.Base(path), ".ko")
			known[strings.ReplaceAll(name, "-", "_")] = state
		}
		return err
	}
	err := read("modules.dep", doctor.Loadable)
	_ = read("modules.builtin", doctor.Here)
	for name := range wanted {
		_, loaded := os.Stat("/sys/module/" + name)
		switch {
		case loaded == nil:
			f.Modules[name] = doctor.Here
		case known[name] != doctor.Unknown:
			f.Modules[name] = known[name]
		case err == nil:
			f.Modules[name] = doctor.Missing
		}
	}
	if err != nil && len(f.Modules) < len(wanted) {
		f.Unseen = append(f.Unseen, "the available kernel modules ("+dir+" is missing)")
	}
}

func vendor() string {
	dmi := func(name string) string {
		b, _ := os.ReadFile("/sys/class/dmi/id/" + name)
		return strings.TrimSpace(string(b))
	}
	const azure = "7783-7084-3265-9085-8269-3286-77"
	if v := dmi("sys_vendor"); v != "Microsoft Corporation" {
		return v
	} else if dmi("chassis_asset_tag") == azure {
		return "Microsoft Azure"
	}
	return "" // Hyper-V, whose network is an ordinary one
}

func synced() *bool {
	const unsynced = 5 // TIME_ERROR
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	if err != nil {
		return nil
	}
	ok := state != unsynced && t.Status&unix.STA_UNSYNC == 0
	return &ok
}

// ours begins the names of clusterd's processes.
const ours = "clusterd"

// others names the other VRRP daemons. placeholder is the PID of keepalived.service on a member, which runs no VRRP.
func others(placeholder int) string {
	var out []string
	for name := range strings.SplitSeq(string(proc.FindOthers()), ", ") {
		if name != "" && !strings.HasPrefix(name, ours) && !strings.HasSuffix(name, fmt.Sprintf("(pid %d)", placeholder)) {
			out = append(out, name)
		}
	}
	return strings.Join(out, ", ")
}

// running finds the vrrp worker of this network namespace.
func running() *doctor.Process {
	here, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		return nil
	}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		name, _ := os.ReadFile(dir + "/comm")
		if !strings.HasPrefix(string(name), ours+": vrrp") {
			continue
		}
		if ns, _ := os.Readlink(dir + "/ns/net"); ns != here {
			continue
		}
		var p doctor.Process
		limits, _ := os.ReadFile(dir + "/limits")
		for line := range strings.Lines(string(limits)) {
			if rest, is := strings.CutPrefix(line, "Max open files"); is {
				if w := strings.Fields(rest); len(w) > 1 {
					p.Files, _ = strconv.Atoi(w[1]) // the hard one, which Go takes
				}
			}
		}
		status, _ := os.ReadFile(dir + "/status")
		p.Locked = !strings.Contains(string(status), "VmLck:\t       0 kB")
		return &p
	}
	return nil
}

// boot says which units systemd starts.
func boot() map[string]bool {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil
	}
	out := map[string]bool{}
	for _, unit := range []string{"clusterd", "keepalived"} {
		for _, dir := range []string{"/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system",
			"/run/systemd/system"} {
			found, _ := filepath.Glob(dir + "/*.wants/" + unit + ".service")
			out[unit] = out[unit] || len(found) > 0
		}
	}
	return out
}

func disk(dir string) *doctor.Disk {
	if dir == "" {
		return nil
	}
	at := dir
	var st unix.Statfs_t
	for err := unix.Statfs(at, &st); err != nil; err = unix.Statfs(at, &st) {
		if at == "/" || !errors.Is(err, unix.ENOENT) {
			return nil
		}
		at = filepath.Dir(at) // it is made by init
	}
	d := &doctor.Disk{Path: dir, Free: st.Bavail * uint64(st.Bsize), Inodes: st.Ffree,
		ReadOnly: st.Flags&unix.ST_RDONLY != 0,
		Volatile: st.Type == unix.TMPFS_MAGIC || st.Type == unix.RAMFS_MAGIC}
	if st.Files == 0 {
		d.Inodes = 1 << 30 // btrfs makes them as they are wanted
	}
	return d
}

func lines(path string) int {
	b, _ := os.ReadFile(path)
	return strings.Count(string(b), "\n")
}

func number(path string) int {
	b, _ := os.ReadFile(path)
	n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	return n
}

func conntrack(t *doctor.Tables) {
	t.Conntrack = number("/proc/sys/net/netfilter/nf_conntrack_count")
	t.ConntrackMax = number("/proc/sys/net/netfilter/nf_conntrack_max")
}

func tables(f *doctor.Facts) {
	t := &f.Tables
	conntrack(t)
	t.Neighbours = max(0, lines("/proc/thread-self/net/arp")-1)
	t.NeighboursMax = number("/proc/sys/net/ipv4/neigh/default/gc_thresh3")
	t.IPVSSize, t.IPVSSizeNext = conntab.MaxBuckets(os.DirFS("/")), conntab.NextBuckets(os.DirFS("/"))
	file, err := os.Open("/proc/thread-self/net/ip_vs")
	if err != nil {
		return
	}
	defer func() { _ = file.Close() }()
	for s := bufio.NewScanner(file); s.Scan(); {
		w := strings.Fields(s.Text())
		if len(w) == 6 && w[0] == "->" {
			active, _ := strconv.Atoi(w[4])
			inactive, _ := strconv.Atoi(w[5])
			t.IPVS += active + inactive
		}
	}
}

// The kernel keeps a connection for so long after its last packet, and one that was closed for two
// minutes (lvs_timeouts changes the first).
const (
	keptOpen   = 15 * time.Minute
	keptClosed = 2 * time.Minute
	lately     = time.Minute
)

// stuck counts connections that wait for the first answer of a real server, among a sample of the table.
func stuck(ctx context.Context, f *doctor.Facts, c *config.Config, sample int) {
	kept := keptOpen
	if c != nil && c.Global.LVSTimeoutTCP.V > 0 {
		kept = c.Global.LVSTimeoutTCP.V
	}
	ctx, cancel := context.WithTimeout(ctx, connsLimit)
	defer cancel()
	at := map[[2]netip.AddrPort]int{}
	_ = kernel.Conns(ctx, func(c ipvs.Conn) { // without IPVS there is none
		if c.Protocol != "TCP" || c.Client.Port() == 0 {
			return
		}
		if sample--; sample == 0 {
			cancel()
		}
		key := [2]netip.AddrPort{c.Virtual, c.Server}
		i, known := at[key]
		if !known {
			i = len(f.Stuck)
			at[key] = i
			f.Stuck = append(f.Stuck, doctor.Stuck{Virtual: c.Virtual, Server: c.Server})
		}
		switch {
		case c.State == "SYN_RECV":
			f.Stuck[i].Waiting++
		case c.State == "ESTABLISHED" && c.Expires > kept-lately,
			c.State != "ESTABLISHED" && c.Expires > keptClosed-lately:
			f.Stuck[i].Open++
		}
	})
	slices.SortFunc(f.Stuck, func(a, b doctor.Stuck) int { return a.Server.Compare(b.Server) })
}

// Listening returns the TCP sockets that take connections.
func Listening() []netip.AddrPort {
	out := []netip.AddrPort{}
	for _, file := range []string{"tcp", "tcp6"} {
		f, err := os.Open("/proc/thread-self/net/" + file)
		if err != nil {
			continue
		}
		defer func() { _ = f.Close() }()
		lines := bufio.NewScanner(f)
		for lines.Scan(); lines.Scan(); { // after the heading
			w := strings.Fields(lines.Text())
			if len(w) < 4 || w[3] != "0A" {
				break // the kernel lists the listeners first, and the rest can be huge
			}
			if a, err := hexAddrPort(w[1]); err == nil && !slices.Contains(out, a) {
				out = append(out, a)
			}
		}
	}
	return out
}

// hexAddrPort reads 0100007F:0050: words of the machine's order, of which these have the lowest
// byte first.
func hexAddrPort(s string) (netip.AddrPort, error) {
	addr, port, _ := strings.Cut(s, ":")
	n, err := strconv.ParseUint(port, 16, 16)
	if err != nil || len(addr)%8 != 0 {
		return netip.AddrPort{}, fmt.Errorf("%q is not an address", s)
	}
	var b []byte
	for ; addr != ""; addr = addr[8:] {
		v, err := strconv.ParseUint(addr[:8], 16, 32)
		if err != nil {
			return netip.AddrPort{}, err
		}
		b = append(b, byte(v), byte(v>>8), byte(v>>16), byte(v>>24))
	}
	a, _ := netip.AddrFromSlice(b)
	return netip.AddrPortFrom(a.Unmap(), uint16(n)), nil
}

// paths tries the way to each of the other directors.
func paths(ctx context.Context, f *doctor.Facts, peers []doctor.Peer) []doctor.Path {
	out := make([]doctor.Path, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		out[i].Peer = p
		dev := f.Default
		if p.Addr.Is6() {
			dev = f.Default6
		}
		for name, x := range f.Interfaces {
			if slices.ContainsFunc(x.Addrs, func(a netip.Prefix) bool {
				return a.Contains(p.Addr) && !a.IsSingleIP()
			}) {
				dev = name
			}
		}
		out[i].Dev, out[i].MTU = dev, f.Interfaces[dev].MTU
		if os.Geteuid() == 0 && out[i].MTU > 0 {
			wg.Go(func() { try(ctx, &out[i]) })
		}
	}
	wg.Wait()
	return out
}
