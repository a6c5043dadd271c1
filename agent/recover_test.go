package agent

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// parts is a status of a worker that hears a router.
func parts(w *fakeWorker, heard node.HeardRouter) []supervisor.Message {
	return supervisor.SplitStatus(supervisor.Message{Worker: w.name, PID: 42, Generation: 1}, w.insts, nil,
		nil, heard)
}

// The majority is lost for good: the director that is left goes on alone with everything that was
// pushed, its workers do not notice, and it takes pushes again. It does so only when told of each
// of the others, and not while there is a quorum or one of them answers.
func TestRecover(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	base := t.TempDir()
	res, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t),
		StateDir: filepath.Join(base, "d1"),
		Now:      time.Now(), Uses: 2})
	if err != nil {
		t.Fatal(err)
	}
	d1 := startMember(t, nil, filepath.Join(base, "d1"), nil)
	var others []*member
	for _, name := range []string{"d2", "d3"} {
		o := enroll.JoinOptions{Token: res.Token, Name: name, Address: freeAddress(t),
			StateDir: filepath.Join(base, name),
			Now:      time.Now, Timeout: waitLimit}
		poll.Eventually(t, "d1 admits "+name, func() error { _, err := enroll.Join(t.Context(), o); return err })
		others = append(others, startMember(t, nil, o.StateDir, nil))
	}
	voters(t, d1, 3) // while they are learners d1 is a majority
	poll.Eventually(t, "push", func() error { _, _, err := d1.push(t, request("a", "10.0.0.100")); return err })
	runs(t, others, 1)
	refused := func(why string, lost ...string) {
		t.Helper()
		if _, err := d1.Recover(t.Context(), lost, true); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("lost %v: %v, want %q", lost, err, why)
		}
	}
	refused("has quorum", "d2", "d3")
	for _, m := range others {
		m.stop()
	}
	losesQuorum(t, d1)
	refused("--lost must list every other member", "d2")
	refused(`no other member is named "d4"`, "d2", "d3", "d4")
	// The port of d2 is closed, but it lives: it advertises.
	gone, _, _ := net.SplitHostPort(others[0].addr)
	hears := func(last time.Time) {
		heard := node.HeardRouter{Interface: "eth0", VRID: 51, Address: netip.MustParseAddr(gone), Last: last}
		for _, p := range parts(d1.vrrp, heard) {
			d1.vrrp.out <- p
		}
		poll.Eventually(t, "d1 knows what its worker heard", func() error {
			if n, err := d1.Node(t.Context()); err != nil || len(n.Heard) != 1 ||
				!n.Heard[0].Last.Equal(last) {
				return fmt.Errorf("%+v, %w", n, err)
			}
			return nil
		})
	}
	hears(time.Now().Round(0))
	refused("d2 may still be running: its last VRRP advert arrived on interface eth0 ", "d2", "d3")
	hears(time.Now().Add(-time.Minute).Round(0))
	// What is known of each comes first, and changes nothing.
	if got, err := d1.Recover(t.Context(), []string{"d3", "d2"}, false); err != nil || got.Kept != "" ||
		len(got.Known) != 2 ||
		!strings.Contains(got.Known[0], "d2 does not answer") ||
		!strings.Contains(got.Known[0], "; last message at ") ||
		!strings.Contains(got.Known[0], "; last VRRP advert on eth0 at ") ||
		!strings.Contains(got.Known[1], "no VRRP advert seen") {
		t.Errorf("known: %+v, %v", got, err)
	}
	got, err := d1.Recover(t.Context(), []string{"d3", "d2"}, true)
	if err != nil || got.Generation != 1 || got.Name != "d1" {
		t.Fatalf("%+v, %v", got, err)
	}
	if last, _, err := d1.push(t, request("b", "10.0.0.101")); err != nil || last.Generation != 2 {
		t.Errorf("push: %+v, %v", last, err)
	}
	// Those that come back after all have no say here, and hear nothing.
	settled(t, d1)
	back := startMember(t, nil, others[0].dir, nil)
	if st, err := health.Of(t.Context(), d1.Client); err != nil || len(st.Nodes) != 1 {
		t.Errorf("members of the recovered cluster: %+v, %v", st, err)
	}
	if n, err := back.Node(t.Context()); err != nil || n.Store.HasQuorum || n.Generation.Saved != 1 {
		t.Errorf("d2: %+v, %v", n, err)
	}
	// Both sides say what happened, and what to do.
	for _, m := range []*member{d1, back} {
		poll.Eventually(t, m.name+" says where d2 belongs", func() error {
			st, err := health.Of(t.Context(), m.Client)
			if err != nil {
				return err
			}
			for _, p := range st.Problems {
				if strings.Contains(p.Text,
					"the old d2 at "+gone+
						" was dropped from the cluster when the command \"clusterctl recover\" was run on d1 at ") &&
					strings.Contains(p.Todo, "clusterctl join --name d2 --address "+back.addr) &&
					strings.Contains(st.Tolerance, "the old d2 at ") {
					return nil
				}
			}
			return fmt.Errorf("%s %+v", st.Tolerance, st.Problems)
		})
	}
	// The connections of one that was given up are no flood, also if they fail before they show its
	// key. They do not prove that it lives: a new director may join from there.
	from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(api.HostOf(cluster.Member{Address: others[1].addr}).String())}}
	for range 130 { // more than others may make
		if c, err := from.Dial("tcp", d1.addr); err == nil {
			_, _ = c.Write([]byte("no TLS\n"))
			_, _ = c.Read(make([]byte, 64))
			_ = c.Close()
		}
	}
	if st, err := health.Of(t.Context(), d1.Client); err != nil ||
		slices.ContainsFunc(st.Problems, func(p health.Problem) bool {
			return strings.Contains(p.Text, "flood") || strings.Contains(p.Text, "the old d3")
		}) {
		t.Errorf("a lost member is told of as a flood, or as living: %+v, %v", st, err)
	}
	if _, err := back.Recover(t.Context(), []string{"d1", "d3"}, true); err == nil ||
		!strings.Contains(err.Error(),
			"d1 is not lost: it is running, and reports that this director (d2) is not a member") {
		t.Errorf("a second recovery, on one of the lost: %v", err)
	}
	ts, err := d1.Tokens(t.Context())
	if err != nil || len(ts) != 0 {
		t.Errorf("join tokens that name the lost members are left: %+v, %v", ts, err)
	}
	// A new host has the name of a lost one by now: what is said is about the old host, and names a
	// free one.
	token, err := d1.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := enroll.Join(t.Context(), joinOptions(t, nil, token.Token, "d2")); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*member{d1, back} {
		poll.Eventually(t, "the name d2 is not advised any more", func() error {
			st, err := health.Of(t.Context(), m.Client)
			if err != nil || !slices.ContainsFunc(st.Problems, func(p health.Problem) bool {
				return strings.Contains(p.Todo, "then on the old d2 at "+gone+": ") &&
					strings.Contains(p.Todo, "clusterctl join --name d4 --address "+back.addr)
			}) {
				return fmt.Errorf("%+v, %w", st, err)
			}
			return nil
		})
	}
	// It follows that advice, and is not told to do so again.
	back.stop()
	if token, err = d1.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour}); err != nil {
		t.Fatal(err)
	}
	again := joinOptions(t, nil, token.Token, "d4")
	again.Address = back.addr
	if _, err := enroll.Join(t.Context(), again); err != nil {
		t.Fatal(err)
	}
	if st, err := health.Of(t.Context(), d1.Client); err != nil || slices.ContainsFunc(st.Problems,
		func(p health.Problem) bool { return strings.Contains(p.Text, "the old d2") }) {
		t.Errorf("who has joined anew is taken for the old d2: %+v, %v", st, err)
	}
}
