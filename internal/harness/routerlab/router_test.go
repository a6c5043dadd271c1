package routerlab

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/sim/netns"
)

const announcer = `router id 10.0.0.1;
protocol device {}
protocol bfd {}
protocol static { ipv4; route 198.51.100.1/32 blackhole; }
protocol bgp {
  local as 65010; neighbor 10.0.0.254 as 65000; bfd on;
  connect delay time 1; connect retry time 1; error wait time 1, 1;
  ipv4 { import none; export all; };
}`

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRouter(t *testing.T) {
	testenv.NeedRoot(t)
	testenv.Need(t, "bgpd", "bird")
	for kind, query := range map[Kind]string{FRR: "show bfd peers", BIRD: "show bfd sessions"} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			lab, err := netns.New(netns.Options{})
			check(t, err)
			defer lab.Close()
			host, err := lab.AddHost("router", "10.0.0.254/24")
			check(t, err)
			director, err := lab.AddHost("director", "10.0.0.1/24")
			check(t, err)
			dir := t.TempDir()
			if _, err := Start(t.Context(), On(host), Options{Kind: kind, Dir: dir, Config: "nonsense\n"}); err == nil {
				t.Fatal("an invalid configuration was accepted")
			}
			router, err := Start(t.Context(), On(host), Options{Kind: kind, Dir: dir, AS: 65000,
				Neighbors: []Neighbor{{Addr: director.Addr(), AS: 65010, BFD: true}}})
			check(t, err)
			defer router.Stop()
			var w *Watcher
			check(t, host.Do(func() (err error) { w, err = Watch(netip.MustParseAddr("198.51.100.1")); return }))
			defer w.Close()
			peer, err := Start(t.Context(), On(director), Options{Kind: BIRD, Dir: t.TempDir(), Config: announcer})
			check(t, err)
			defer peer.Stop()
			if err := w.Await(20*time.Second, director.Addr()); err != nil {
				t.Fatal(err, router.Log())
			}
			if out, err := router.Query(t.Context(), query); !strings.Contains(out, "10.0.0.1") {
				t.Errorf("%s: %v\n%s", query, err, out)
			}
			router.Stop()
			check(t, w.Await(5*time.Second))
			if c := w.Changes(); !c[len(c)-1].Deleted {
				t.Errorf("no deletion in %v", c)
			}
		})
	}
}
