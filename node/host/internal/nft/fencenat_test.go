package nft

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/harness/testenv/oldkernel"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/neigh"
)

func sh(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// neighbour starts a host on a bridge, with the addresses IPV4.N and IPV6::N and this host as its gateway.
// It returns the prefix of a command that runs there.
func neighbour(t *testing.T, bridge, ipv4, ipv6 string, n int) string {
	t.Helper()
	c := exec.Command("sleep", "600")
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	hosttest.Must(t, c.Start())
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	in := fmt.Sprintf("nsenter -t %d -n ", c.Process.Pid)
	sh(t, fmt.Sprintf(`ip link add p%[4]d up master %[1]s type veth peer eth0 address 2:0:0:0:0:%[4]d netns %[5]d
%[6]s sh -ec 'echo 0 >/proc/sys/net/ipv6/conf/eth0/accept_dad; ip link set eth0 up
ip addr add %[2]s.%[4]d/24 dev eth0; ip addr add %[3]s::%[4]d/64 dev eth0
ip route add default via %[2]s.1; ip route add default via %[3]s::1'`, bridge, ipv4, ipv6, n, c.Process.Pid, in))
	return in
}

// TestFenceAndNAT: a silenced VIP does not reach a container by DNAT. Traffic that only passes through
// this host on its way to the new owner is not affected.
func TestFenceAndNAT(t *testing.T) {
	for _, vip := range []netip.Addr{netip.MustParseAddr("10.9.0.100"), netip.MustParseAddr("fd09::100")} {
		for _, timed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v,timed=%v", vip, timed), func(t *testing.T) {
				testenv.Need(t, "nft", "ping")
				if hosttest.InNetns(t) {
					testNAT(t, vip, timed)
				}
			})
		}
	}
}

// TestFenceAndNATOnOldKernels: without fib, everything but DNAT is still fenced.
func TestFenceAndNATOnOldKernels(t *testing.T) {
	t.Parallel()
	oldkernel.Linux418.Run(t, "TestFenceAndNAT/10.9.0.100,timed=false")
	oldkernel.NoFib.Run(t, "TestFenceAndNAT/10.9.0.100,timed=true")
}

// TestProbeUntrack: the probe tells whether the kernel has the expressions, and leaves the ruleset alone.
func TestProbeUntrack(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	var want error
	if oldkernel.Simulated() == oldkernel.NoFib {
		want = ErrNoUntrack
	}
	changes := WatchChanges(t.Context())
	if err := ProbeUntrack(); !errors.Is(err, want) || changes.Happened() {
		t.Errorf("got %v, want %v and no change", err, want)
	}
	if oldkernel.Simulated() == "" {
		oldkernel.NoFib.Run(t, t.Name())
	}
}

// TestFenceSurvivesFlushes: a transaction that another program's flush has spoilt is not taken for a
// missing module.
func TestFenceSurvivesFlushes(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	f, err := OpenFence()
	hosttest.Must(t, err)
	defer f.Close()
	vips := []netip.Addr{netip.MustParseAddr("10.9.0.100")}
	for k := range 40 {
		hosttest.Must(t, f.Apply(FenceSpec{VIPs: vips, Heartbeat: time.Hour}))
		var flush sync.WaitGroup
		flush.Go(func() {
			time.Sleep(time.Duration(k) * 50 * time.Microsecond)
			_ = RemoveFence()
		})
		_ = f.Apply(FenceSpec{VIPs: vips, Heartbeat: time.Hour, NeighboursOnly: true}) // it deletes chains
		if flush.Wait(); f.PassesNAT() {
			t.Fatalf("round %d: the fence no longer stops DNAT", k)
		}
	}
}

func testNAT(t *testing.T, vip netip.Addr, timed bool) {
	family, container, own, other := "ip", "10.8.0.4", "10.9.0.1", "10.9.0.50"
	prefix := vip.String() + "/24" // as a secondary address, the VIP is not the source of a local client
	if vip.Is6() {
		family, container, own, other, prefix = "ip6", "fd08::4", "fd09::1", "fd09::50", vip.String()
	}
	sh(t, fmt.Sprintf(`cd /proc/sys/net; echo 0 >ipv6/conf/default/accept_dad
echo 1 >ipv4/ip_forward; echo 1 >ipv6/conf/all/forwarding
ip link add br0 up address 2:0:0:0:0:1 type bridge mcast_snooping 0
ip link add docker0 up address 2:0:0:0:1:1 type bridge mcast_snooping 0
ip addr add 10.9.0.1/24 dev br0; ip addr add fd09::1/64 dev br0
ip addr add 10.8.0.1/24 dev docker0; ip addr add fd08::1/64 dev docker0
ip addr add %s dev br0; ip addr add %s dev br0`, prefix, other))
	client, successor := neighbour(t, "br0", "10.9.0", "fd09", 2), neighbour(t, "br0", "10.9.0", "fd09", 3)
	inside := neighbour(t, "docker0", "10.8.0", "fd08", 4)
	nat := func(from, to string) {
		sh(t, fmt.Sprintf(`nft 'table %[1]s nat; delete table %[1]s nat; table %[1]s nat {
chain pre { type nat hook prerouting priority -100; %[1]s daddr %[2]s dnat to %[3]s; }
chain out { type nat hook output priority -100; %[1]s daddr %[2]s dnat to %[3]s; }; }'`, family, from, to))
	}
	via := func(host string, n int) {
		sh(t, fmt.Sprintf("%s ip neigh replace %s lladdr 2:0:0:0:0:%d dev eth0", host, vip, n))
	}
	expect := func(what, host, to string, want bool) {
		t.Helper()
		limit := map[bool]string{true: "10", false: "1"}[want]
		if err := exec.Command("sh", "-c", host+"ping -c1 -i0.2 -w"+limit+" "+to).Run(); (err == nil) != want {
			t.Errorf("%s: ping returned %v, want an answer: %v", what, err, want)
		}
	}

	f, err := OpenFence()
	hosttest.Must(t, err)
	defer f.Close()
	vips := []netip.Addr{vip}
	spec := FenceSpec{VIPs: vips, Heartbeat: time.Hour}
	if timed {
		spec.Lifetimes = []time.Duration{time.Hour}
	}
	hosttest.Must(t, f.Apply(spec))
	if got, want := f.PassesNAT(), oldkernel.Simulated() == oldkernel.NoFib; got != want {
		t.Errorf("PassesNAT: %v, want %v", got, want)
	}
	if timed {
		hosttest.Must(t, f.Heartbeat(true))
		hosttest.Must(t, f.Keep(vips, time.Hour))
	}
	nat(vip.String(), container)
	via(client, 1)
	via(successor, 1)
	expect("before the fence closes", client, vip.String(), true)
	if timed {
		hosttest.Must(t, f.Silence(vips))
		if oldkernel.Simulated() != "" {
			time.Sleep(3 * expireSoon) // removal is by expiry, and the kernel's clock ticks coarsely
		}
		expect("a local client", "", vip.String(), false)
	} else {
		announce(t, vip)
		expect("as a real server of the successor", successor, vip.String(), true)
	}
	expect("DNAT to a container", client, vip.String(), f.PassesNAT())
	nat(vip.String(), own)
	expect("DNAT to this host", client, vip.String(), f.PassesNAT())
	nat(other, vip.String())
	expect("DNAT to the VIP", client, other, false)

	// With br_netfilter, bridged frames pass the prerouting hook too.
	sh(t, fmt.Sprintf("%s ip addr add %s dev eth0", successor, vip))
	via(client, 3)
	expect("bridged to the successor", client, vip.String(), true)
	// A stateful firewall passes only tracked packets.
	sh(t, fmt.Sprintf(`ip addr del %[2]s dev br0; ip neigh replace %[1]s lladdr 2:0:0:0:0:3 dev br0
nft 'table inet filter { chain forward { type filter hook forward priority 0; ct state untracked drop; }; }'`,
		vip, prefix))
	expect("routed to the successor", inside, vip.String(), true)
	if oldkernel.Simulated() == "" {
		sh(t, "nft list ruleset | unshare -n nft -f -")
	}
}

// announce makes a takeover by the host with MAC address 2:0:0:0:0:3 arrive on br0.
func announce(t *testing.T, vip netip.Addr) {
	t.Helper()
	sh(t, "ip link add a0 up type veth peer a1; ip link set a1 up master br0")
	link, err := net.InterfaceByName("a0")
	hosttest.Must(t, err)
	var s neigh.Sender
	defer s.Close()
	target := neigh.Target{Index: link.Index, MAC: [6]byte{2, 0, 0, 0, 0, 3}}
	target.Key.Addr = vip
	send, set := s.AnnounceTakeover, "lost4"
	if vip.Is6() {
		send, set = s.Announce, "lost6"
	}
	hosttest.Eventually(t, 10*time.Second, func() bool {
		_ = send(target) // it fails until the link is up
		out, _ := exec.Command("nft", "list", "set", "inet", FenceTable, set).Output()
		return strings.Contains(string(out), vip.String())
	}, func() string { return "the announcement had no effect" })
	sh(t, "ip link del a0")
}
