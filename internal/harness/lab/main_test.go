package lab_test

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

// blocked is why this host allows no namespaces.
var blocked error

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the clusters mostly wait
	flag.Parse()
	build := func(dir string) error {
		if testenv.SkipsHeavy() {
			return nil
		}
		return lab.Build(".", dir, "clusterd", "clusterctl")
	}
	os.Exit(lab.Main(build, func(err error) int {
		blocked = err
		return m.Run()
	}))
}

var vip = netip.MustParseAddr("10.0.0.100")

// site is a segment whose hosts all serve port 80. The first host has the address 10.0.0.1.
type site struct {
	*testing.T
	*netns.Lab
	dir string
}

func newSite(t *testing.T, hosts ...string) *site {
	t.Helper()
	if blocked != nil {
		testenv.Missing(t, blocked.Error())
	}
	t.Parallel()
	s := &site{T: t}
	var err error
	s.dir, err = os.MkdirTemp(netns.Scratch, "")
	s.must(errors.Join(err, os.Chmod(s.dir, 0o755)))
	s.Lab, err = netns.New(netns.Options{})
	s.must(err)
	t.Cleanup(func() {
		s.must(s.Close())
		for _, name := range hosts {
			if text, err := os.ReadFile(filepath.Join(s.dir, name+".log")); err == nil && t.Failed() {
				t.Logf("%s:\n%s", name, text)
			}
		}
	})
	for i, name := range hosts {
		h, err := s.AddHost(name, fmt.Sprintf("10.0.0.%d/24", i+1))
		s.must(err)
		for _, p := range protocols {
			stop, err := lab.Serve(h, p, 80)
			s.must(err)
			t.Cleanup(stop)
		}
	}
	return s
}

var protocols = []lab.Protocol{lab.TCP, lab.UDP}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) client(host string, p lab.Protocol, to netip.Addr) lab.Client {
	return lab.Client{Host: s.Host(host), Protocol: p, To: netip.AddrPortFrom(to, 80), Timeout: poll.Limit}
}
