package lab_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// These are the runs of real daemons in make test. They wait for what clients and kernels see, and bound no time.

const instance = `vrrp_instance VI_%[1]d {
    interface eth0
    virtual_router_id %[1]d
    @d1 priority 150
    @d2 priority 100
    @d3 priority 50
    virtual_ipaddress {
        %[2]s
    }
}
`

var directors = []string{"d1", "d2", "d3"}

// The first director is the first owner even if its priority is the lowest, so no timing can make another one win.
func TestFirstDirectorWinsAlone(t *testing.T) {
	testenv.Heavy(t)
	s := newSite(t, "d1", "d2", "d3", "c1")
	conf := strings.Replace(fmt.Sprintf(instance, 51, vip), "@d1 priority 150", "@d1 priority 1\n nopreempt", 1)
	o := lab.FormOptions{Config: s.write("keepalived.conf", conf)}
	_, err := lab.Form(t.Context(), o, s.director("d1"), s.director("d2"), s.director("d3"))
	s.must(err)
	s.ownedBy(vip, "d1")
	s.servedBy("c1", vip, "d1")
}

// newCluster returns three directors, of which d1 serves the VIP, and two other hosts.
func newCluster(t *testing.T) *site {
	t.Helper()
	testenv.Heavy(t)
	s := newSite(t, "d1", "d2", "d3", "c1", "c2")
	_, err := lab.Form(t.Context(), lab.FormOptions{}, s.director("d1"), s.director("d2"), s.director("d3"))
	s.must(err)
	s.must(s.push("d1", fmt.Sprintf(instance, 51, vip)))
	s.ownedBy(vip, "d1")
	s.servedBy("c1", vip, "d1")
	return s
}

func (s *site) director(name string) lab.Director {
	host := lab.Namespace{Host: s.Host(name), Log: filepath.Join(s.dir, name+".log")}
	return lab.NewDirector(host, lab.ProgramsIn(os.Getenv(lab.BinEnv)), s.dir)
}

func (s *site) write(name, text string) string {
	path := filepath.Join(s.dir, name)
	s.must(os.WriteFile(path, []byte(text), 0o644))
	return path
}

func (s *site) push(on, text string) error {
	_, err := s.director(on).Ctl(s.Context(), "push", s.write("keepalived.conf", text), "--timeout", "2m")
	return err
}

// ownedBy waits until exactly these directors' kernels have the address.
func (s *site) ownedBy(addr netip.Addr, want ...string) {
	s.Helper()
	poll.Eventually(s, fmt.Sprintf("%v own %v", want, addr), func() error {
		for _, d := range directors {
			if has, err := s.Host(d).HasAddress(addr); err != nil || has != slices.Contains(want, d) {
				return errors.Join(err, fmt.Errorf("%s has it: %v", d, has))
			}
		}
		return nil
	})
}

// servedBy waits until a host answers a client, over TCP and UDP.
func (s *site) servedBy(from string, addr netip.Addr, want string) {
	s.Helper()
	for _, p := range protocols {
		client := s.client(from, p, addr)
		client.Timeout = time.Second
		poll.Eventually(s, fmt.Sprintf("%s answers %s over %s", want, from, p), func() error {
			if e := client.Ask(s.Context()); e.Server != want {
				return fmt.Errorf("%+v", e)
			}
			return nil
		})
	}
}

func (s *site) exits(code int, err error) {
	s.Helper()
	if exit, ok := errors.AsType[*lab.ExitError](err); !ok || exit.Code != code {
		s.Fatalf("got %v, want exit status %d", err, code)
	}
}

// A push on a backup adds a VIP, and an invalid file changes nothing. Neither breaks a connection.
func TestRealPush(t *testing.T) {
	s := newCluster(t)
	conn, err := s.client("c1", lab.TCP, vip).Open(t.Context())
	s.must(err)
	defer conn.Close()
	s.must(s.push("d3", fmt.Sprintf(instance, 51, vip)+fmt.Sprintf(instance, 52, vip.Next())))
	s.exits(4, s.push("d2", fmt.Sprintf(instance, 300, vip)))
	s.must(s.director("d2").WaitGeneration(t.Context(), 2, directors...))
	s.ownedBy(vip.Next(), "d1")
	s.servedBy("c1", vip.Next(), "d1")
	s.must(conn.Ask())
}

func TestRealFailover(t *testing.T) {
	s := newCluster(t)
	d1 := s.Host("d1")
	s.must(errors.Join(lab.CutPower(d1), d1.DeleteAddress("eth0", vip.String()+"/32"),
		os.RemoveAll(s.director("d1").RunDir)))
	s.ownedBy(vip, "d2")
	s.servedBy("c1", vip, "d2")

	s.must(errors.Join(d1.Link(true), s.director("d1").Start(t.Context())))
	s.ownedBy(vip, "d1")
	s.servedBy("c1", vip, "d1")
}

// Both sides of a partition serve their clients, and the minority accepts no push. After the repair, one
// owner remains, and the other side's client moves to it.
func TestRealSplitBrain(t *testing.T) {
	s := newCluster(t)
	plug := func(bridge string) {
		s.must(s.Switch().Do(func() error {
			to := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: bridge}}
			port := func(name string) netlink.Link { return &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name}} }
			return errors.Join(netlink.LinkSetMaster(port("d1"), to), netlink.LinkSetMaster(port("c1"), to))
		}))
	}
	s.must(s.Switch().Do(func() error {
		return netlink.LinkAdd(&netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "island", Flags: net.FlagUp}})
	}))
	plug("island")
	s.ownedBy(vip, "d1", "d2")
	s.servedBy("c1", vip, "d1")
	s.servedBy("c2", vip, "d2")
	s.exits(6, s.push("d1", fmt.Sprintf(instance, 52, vip)))

	plug("lan")
	s.ownedBy(vip, "d1")
	s.servedBy("c2", vip, "d1")
}

// A foreign router with the same VRID and a higher priority is reported, and both VIPs keep working.
func TestRealVRIDConflict(t *testing.T) {
	s := newCluster(t)
	foreign := s.director("c2")
	file := s.write("foreign.conf", strings.Replace(fmt.Sprintf(instance, 51, vip.Next()), "150", "200", 1))
	s.must(foreign.Spawn(t.Context(), []string{foreign.Clusterd, "-n", "-P", "-f", file, "-i", "d1",
		"--run-dir", foreign.RunDir, "--state-dir", foreign.StateDir}))
	s.servedBy("c1", vip.Next(), "c2")
	poll.Eventually(t, "the event vrrp.conflict", func() error {
		out, err := s.director("d1").Ctl(t.Context(), "events", "-o", "json")
		if !strings.Contains(out, `"vrrp.conflict"`) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	s.ownedBy(vip, "d1")
	s.servedBy("c1", vip, "d1")
}
