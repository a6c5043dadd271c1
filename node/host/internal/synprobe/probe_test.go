package synprobe

import (
	"net/netip"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/harness/testenv"
	"quorate/internal/rules/pathcheck"
	"quorate/node/host/hosttest"
)

// TestReturnedSYN: the owner sends the probe on to this host, as it does to a real server with direct
// routing. Linux discards a packet from its own address, so no reply follows.
func TestReturnedSYN(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	_, v1 := hosttest.Cable(t)
	owner := exec.Command("sh", "-ec", `read -r _; ip link set v1 up; ip addr add 10.9.0.100/24 dev v1
nft 'table netdev lb { chain in { type filter hook ingress device v1 priority 0;
tcp dport 80 ether daddr set 2:0:0:0:0:1 fwd to v1; tcp dport 81 fwd to v1; tcp dport 82 drop; }; }'
echo; exec sleep 600`)
	owner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	start, err := owner.StdinPipe()
	hosttest.Must(t, err)
	ready, err := owner.StdoutPipe()
	hosttest.Must(t, err)
	hosttest.Must(t, owner.Start())
	t.Cleanup(func() { _ = owner.Process.Kill(); _ = owner.Wait() })
	hosttest.Must(t, netlink.LinkSetNsPid(v1, owner.Process.Pid))
	_, err = start.Write([]byte("\n"))
	hosttest.Must(t, err)
	_, err = ready.Read(make([]byte, 1))
	hosttest.Must(t, err)

	// Port 81 returns the frame unchanged, like a switch that floods it.
	for port, want := range map[uint16]int{80: 3, 81: 0, 82: 0} {
		var r pathcheck.Result
		hosttest.Eventually(t, 10*time.Second, func() bool { // until the link is up
			r, err = Run("v0", pathcheck.Probe{Target: netip.AddrPortFrom(netip.MustParseAddr("10.9.0.100"), port), Count: 3})
			return err == nil
		}, func() string { return err.Error() })
		if r.Sent != 3 || r.Returned != want || r.Accepted != 0 || r.Owner != [6]byte{2, 0, 0, 0, 0, 2} {
			t.Errorf("port %d: %+v, want %d returned", port, r, want)
		}
	}
}
