package agent

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/internal/local"
	"quorate/api"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// unicastConf is a configuration whose adverts go to the peers of some directors; di lives at
// 192.0.2.i.
func unicastConf(peers ...int) map[string]string {
	var b strings.Builder
	b.WriteString("vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 51\n")
	for i := 1; i <= 5; i++ {
		fmt.Fprintf(&b, "    @d%d priority %d\n", i, 110-i)
	}
	b.WriteString("    unicast_peer {\n")
	for _, i := range peers {
		fmt.Fprintf(&b, "        @^d%d 192.0.2.%d\n", i, i)
	}
	b.WriteString("    }\n    virtual_ipaddress {\n        192.0.2.100/24\n    }\n}\n")
	return map[string]string{"k.conf": b.String()}
}

// A director that joins a cluster with unicast peers is nobody's peer. It must not elect until a
// push has passed with it, and no push passes that leaves it out. The same file pushed again is
// enough where it names the newcomer already.
func TestNewcomerWaitsForPush(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	st := newMemStorage()
	dir := filepath.Join(t.TempDir(), "d1")
	res, err := enroll.Init(enroll.InitOptions{Cluster: "lab", Name: "d1", Address: freeAddress(t),
		StateDir: dir, Storage: st,
		Uses: 4, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	start := func(dir string) *member {
		return startMember(t, st, dir, func(c *Config, m *member) {
			c.Interfaces = func(string) (map[string][]netip.Prefix, error) {
				return map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("192.0.2." + m.name[1:] +
					"/24")}}, nil
			}
		})
	}
	grow := func(i int) *member {
		dir := filepath.Join(t.TempDir(), fmt.Sprint("d", i))
		if _, err := enroll.Join(t.Context(), enroll.JoinOptions{Token: res.Token, Name: fmt.Sprint("d", i),
			Address:  freeAddress(t),
			StateDir: dir, Storage: st, Now: time.Now}); err != nil {
			t.Fatal(err)
		}
		return start(dir)
	}
	ms := []*member{start(dir), grow(2)}
	held := func(m *member, n int64) string {
		t.Helper()
		self, err := statedir.Member(m.dir)
		if err != nil {
			t.Fatal(err)
		}
		var got string
		poll.Eventually(t, fmt.Sprintf("%s has generation %d", m.name, n), func() error {
			gens := &generations.Dir{Path: local.GenerationsDir(m.dir), Self: self}
			cfg, number, err := generations.LoadActive(gens, config.Options{ConfigID: m.name})()
			if err != nil || number != n {
				return fmt.Errorf("generation %d, %w", number, err)
			}
			got = cfg.Instances[0].Held().Why
			return nil
		})
		return got
	}
	// As import writes it for two directors: read as d3, unicast_peer is empty.
	r := request("two", "")
	r.Files = unicastConf(1, 2)
	r.Files["k.conf"] = strings.NewReplacer("@^d1 ", "@d2 ", "@^d2 ", "@d1 ").Replace(r.Files["k.conf"])
	if _, _, err := ms[1].push(t, r); err != nil {
		t.Fatalf("%v %+v", err, api.AsError(err).Diagnostics)
	}
	ms = append(ms, grow(3))
	if why := held(ms[2], 1); why == "" {
		t.Error("d3 uses multicast beside the unicast of the others")
	}
	r.ID = "still two"
	_, _, err = ms[0].push(t, r)
	wantCode(t, err, api.CodeInvalid, "is refused")
	if e := api.AsError(err); !slices.ContainsFunc(e.Diagnostics, func(d config.Diagnostic) bool {
		return d.Hint == "add to unicast_peer: @d3 192.0.2.1 and @d3 192.0.2.2 and @^d3 192.0.2.3"
	}) {
		t.Errorf("%+v", e.Diagnostics)
	}
	r.ID, r.Files = "three", unicastConf(1, 2, 3)
	if _, _, err := ms[1].push(t, r); err != nil {
		t.Fatalf("%v %+v", err, api.AsError(err).Diagnostics)
	}
	ms = append(ms, grow(4))
	for i, m := range ms {
		if why := held(m, 2); (why != "") != (i == 3) || i == 3 &&
			!strings.Contains(why, "d4 joined after generation 2 was pushed") {
			t.Errorf("%s: held %q", m.name, why)
		}
	}
	r.ID = "still three"
	_, _, err = ms[0].push(t, r)
	wantCode(t, err, api.CodeInvalid, "is refused")
	if e := api.AsError(err); !slices.ContainsFunc(e.Diagnostics,
		func(d config.Diagnostic) bool { return strings.Contains(d.Hint, "@^d4 192.0.2.4") }) {
		t.Errorf("%+v", e.Diagnostics)
	}
	r.ID, r.Files = "five", unicastConf(1, 2, 3, 4, 5)
	if _, _, err := ms[0].push(t, r); err != nil {
		t.Fatalf("%v %+v", err, api.AsError(err).Diagnostics)
	}
	if why := held(ms[3], 3); why != "" {
		t.Errorf("after a push with it d4 is held: %s", why)
	}
	ms = append(ms, grow(5))
	if why := held(ms[4], 3); why == "" {
		t.Error("d5 elects before a push has passed with it")
	}
	ms[1].stop() // known before, it stays in
	r.ID = "five again"
	if last, _, err := ms[0].push(t, r); err != nil || last.Generation != 4 {
		t.Fatalf("%+v %v", last, err)
	}
	if why := held(ms[4], 4); why != "" {
		t.Errorf("d5 is held: %s", why)
	}
	back := start(ms[1].dir)
	if why := held(back, 4); why != "" {
		t.Errorf("d2 was only away and is held: %s", why)
	}
	r.ID = "and again"
	if last, _, err := ms[0].push(t, r); err != nil || last.Result != "unchanged" {
		t.Errorf("%+v %v", last, err)
	}
	back.stop() // and is taken out of the peers meanwhile, but not out of the cluster
	r.ID, r.Files = "without two", unicastConf(1, 3, 4, 5)
	last, events, err := ms[0].push(t, r)
	if err != nil || last.Generation != 5 ||
		!slices.ContainsFunc(events, func(e string) bool {
			return strings.HasPrefix(e, "ask d2 false this director is offline and is missing from unicast_peer")
		}) {
		t.Fatalf("%+v %v %q", last, err, events)
	}
	if why := held(start(ms[1].dir), 5); why == "" {
		t.Error("d2 elects although nobody sends it adverts")
	}
}
