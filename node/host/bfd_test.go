package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/harness/testenv"
	"quorate/ipvs/ipvstest"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
)

// bfdPeer is a neighbour for TestBFD at 10.9.0.2 and 2001:db8::2, and what it logs when its session
// with us comes up, and when we switch it off.
type bfdPeer struct {
	start   func(t *testing.T, us string) *director
	up, off string
}

const bfdAddresses = "10.9.0.%d/24,2001:db8::%d/64"

// bfdConf tracks a session, which ends after 0.7 s of silence. That lets a peer wait for a
// CPU, but is shorter than the interval of a sender that has stayed at its slow initial rate.
const bfdConf = `bfd_instance B {
 neighbor_ip %s
 min_tx 100
 min_rx 100
 multiplier 7
 %s
}
vrrp_instance VI_1 {
 interface eth0
 virtual_router_id %d
 priority 100
 version 3
 advert_int 0.1
 track_bfd {
  B
 }
 virtual_ipaddress {
  10.9.0.10%d
 }
}
`

func bfdFile(t *testing.T, n int, neighbor, more string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil, bfdConf, neighbor, more, n, n), 0o600))
	return path
}

// cableOf is the end at the bridge.
func cableOf(t *testing.T, d *director) netlink.Link {
	t.Helper()
	l, err := netlink.LinkByName(fmt.Sprintf("p%d", d.cmd.Process.Pid%100000))
	hosttest.Must(t, err)
	return l
}

var bfdPeers = map[string]bfdPeer{
	"quorate": {start: func(t *testing.T, us string) *director {
		return startDirector(t, "b", fmt.Sprintf(bfdAddresses, 2, 2), bfdFile(t, 2, us, ""))
	}, up: "event=bfd.up"},
	"keepalived": {start: func(t *testing.T, us string) *director {
		more := ""
		if strings.Contains(us, ":") {
			more = "hoplimit 255" // else 64, which nobody takes over a single hop
		}
		keepalived, _ := testenv.Find("keepalived")
		dir := t.TempDir()
		return startInside(t, "--worker=k", "exec", fmt.Sprintf(bfdAddresses, 2, 2), keepalived, "-n", "-l", "-D",
			"-f", bfdFile(t, 2, us, more), "-p", dir+"/k.pid", "-r", dir+"/v.pid", "-b", dir+"/b.pid")
	}, up: "Received BFD event: instance B is in state Up", off: "Remote diagnostic - Administratively Down"},
	"frr": {start: func(t *testing.T, us string) *director {
		return runFRR(t, fmt.Sprintf(bfdAddresses, 2, 2), "bfdd", fmt.Sprintf(
			"debug bfd peer\nbfd\n peer %s\n  detect-multiplier 7\n  receive-interval 100\n  transmit-interval 100\n !\n!\n",
			us), "", "--log-level", "debug")
	}, up: "-> up", off: "-> down"},
}

// TestBFD: a session with another director, with keepalived and with FRR. An instance that tracks
// it has its address while the neighbour lives.
func TestBFD(t *testing.T) {
	t.Parallel()
	for name, peer := range bfdPeers {
		for family, addresses := range map[string][2]string{"IPv4": {"10.9.0.1", "10.9.0.2"},
			"IPv6": {"2001:db8::1", "2001:db8::2"}} {
			t.Run(name+family, func(t *testing.T) {
				switch name {
				case "keepalived":
					testenv.Need(t, "keepalived")
				case "frr":
					testenv.Need(t, "bfdd", "zebra")
				}
				if !hosttest.InNetns(t) {
					return
				}
				hosttest.Bridge(t)
				us, they := addresses[0], addresses[1]
				theirs := peer.start(t, us)
				// A peer that starts late would cause a bfd.down before the first bfd.up.
				hosttest.Eventually(t, 20*time.Second, func() bool {
					sockets := fmt.Sprintf("/proc/%d/net/udp", theirs.cmd.Process.Pid)
					return strings.Contains(hosttest.ReadAll(sockets)+hosttest.ReadAll(sockets+"6"), ":0EC8 ") // port 3784
				}, theirs.log.String)
				ours := startDirector(t, "a", fmt.Sprintf(bfdAddresses, 1, 1), bfdFile(t, 1, they, ""))
				await := func(what string, limit time.Duration, ok func() bool) time.Duration {
					t.Helper()
					from := time.Now()
					hosttest.Eventually(t, limit, ok, func() string {
						return what + "\nours:\n" + ours.log.String() + "\ntheirs:\n" + theirs.log.String()
					})
					return time.Since(from)
				}
				owner := func() bool { return ours.holds("10.9.0.101") }
				await("up", 20*time.Second, func() bool {
					return owner() && strings.Contains(theirs.log.String(), peer.up)
				})
				time.Sleep(1500 * time.Millisecond) // it stays up for longer than the detection time
				if strings.Contains(ours.log.String(), "event=bfd.down") {
					t.Fatal(ours.log.String())
				}
				cable := cableOf(t, theirs)
				hosttest.Must(t, netlink.LinkSetDown(cable))
				t.Log("noticed after", await("cut off", 5*time.Second, func() bool { return !owner() }))
				hosttest.Must(t, netlink.LinkSetUp(cable))
				await("back again", 20*time.Second, func() bool {
					return owner() && strings.Count(theirs.log.String(), peer.up) >= 2
				})
				hosttest.Must(t, ours.cmd.Process.Signal(syscall.SIGTERM))
				_ = ours.cmd.Wait()
				if peer.off == "" { // it takes that for no failure
					time.Sleep(1500 * time.Millisecond)
					if n := strings.Count(theirs.log.String(), "event=bfd.down"); n != 1 {
						t.Errorf("down %d times\n%s", n, theirs.log)
					}
					return
				}
				await("they hear that we leave", 5*time.Second, func() bool {
					_, after, _ := strings.Cut(theirs.log.String(), peer.up) // when the cable broke
					_, after, _ = strings.Cut(after, peer.up)
					return strings.Contains(after, peer.off)
				})
				if strings.Contains(ours.log.String(), "host.error") {
					t.Error(ours.log.String())
				}
			})
		}
	}
}

// TestBFDCheck: a real server goes with its session, which the vrrp worker runs, or the checker
// worker where there is no other one.
func TestBFDCheck(t *testing.T) {
	t.Parallel()
	for _, alone := range []bool{false, true} {
		t.Run(map[bool]string{false: "vrrp", true: "alone"}[alone], func(t *testing.T) {
			if !hosttest.InNetns(t) {
				return
			}
			br, dir := hosttest.Bridge(t), t.TempDir()
			theirs := startDirector(t, "b", fmt.Sprintf(bfdAddresses, 2, 2), bfdFile(t, 2, "10.9.0.1", ""))
			path := bfdFile(t, 1, "10.9.0.2", "")
			if alone {
				hosttest.AddIP(t, br, "10.9.0.1/24")
				// Without a second port, the bridge would lose its carrier, which is no evidence against the server.
				port, _ := hosttest.Cable(t)
				hosttest.Must(t, netlink.LinkSetMaster(port, br))
			} else {
				startInside(t, "--worker=a", "director", fmt.Sprintf(bfdAddresses, 1, 1), path, dir)
			}
			table := &workertest.Table{Memory: ipvstest.New(nil)}
			p, _ := runTestCheckerIn(t, dir, table, hosttest.ReadAll(path)+
				"virtual_server 10.9.0.101 80 {\n lb_algo rr\n lb_kind DR\n protocol TCP\n real_server 10.9.0.2 80 {\n BFD_CHECK {\n name B\n alpha\n }\n }\n}\n",
				func(c *CheckerConfig) { c.BFD = alone })
			balanced := func(want bool) func() bool {
				return func() bool {
					list, _ := table.Table()
					return len(list) == 1 && (len(list[0].Destinations) == 1) == want
				}
			}
			why := func() string { return p.log.String() + theirs.log.String() }
			hosttest.Eventually(t, 20*time.Second, balanced(true), why)
			time.Sleep(time.Second) // only then both are fast
			cable, from := cableOf(t, theirs), time.Now()
			hosttest.Must(t, netlink.LinkSetDown(cable))
			hosttest.Eventually(t, 5*time.Second, balanced(false), why)
			t.Log("noticed after", time.Since(from))
			hosttest.Must(t, netlink.LinkSetUp(cable))
			hosttest.Eventually(t, 20*time.Second, balanced(true), why)
		})
	}
}
