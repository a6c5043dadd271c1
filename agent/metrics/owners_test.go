package metrics

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"quorate/node"
)

// TestOwners counts for how long there were two owners, by what the directors say of themselves.
func TestOwners(t *testing.T) {
	type word struct {
		at    float64 // seconds
		who   string
		owner bool
	}
	for name, c := range map[string]struct {
		words  []word
		at     float64
		owners int
		twice  float64
	}{
		"nobody":     {at: 1},
		"one":        {[]word{{0, "d1", true}, {0, "d2", false}, {1, "d1", true}}, 1.5, 1, 0},
		"one is off": {[]word{{0, "d1", true}, {1, "d1", true}}, 4.5, 0, 0},
		// d1 is killed just after its last word, and d2 takes over at once
		"killed owner": {[]word{{0, "d1", true}, {1, "d1", true}, {1.2, "d2", true}, {2.2, "d2", true}}, 2.3, 1, 0},
		"handed over":  {[]word{{0, "d1", true}, {1, "d2", true}, {1.1, "d1", false}, {2, "d2", true}}, 2.1, 1, 0},
		"two owners": {[]word{{0, "d1", true}, {0.5, "d2", true}, {1, "d1", true}, {1.5, "d2", true},
			{2, "d1", true},
			{2.5, "d2", true}}, 2.6, 2, 1.5},
		"two owners, and over": {[]word{{0, "d1", true}, {0.5, "d2", true}, {1, "d1", true},
			{1.5, "d2", true},
			{2, "d1", false}, {2.5, "d2", true}}, 2.6, 1, 0.5},
		// what lies between two words that are far apart is not known
		"cut off meanwhile": {[]word{{0, "d1", true}, {0.5, "d2", true}, {9, "d1", true}, {9.5, "d2", true}},
			9.6, 1, 0},
		"three owners": {[]word{{0, "d1", true}, {0, "d2", true}, {0, "d3", true}, {1, "d1", true},
			{1, "d2", true},
			{1, "d3", true}}, 1, 3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var o Owners
			o.Follow([]string{"VI_1"})
			for _, w := range c.words {
				list := []string{"VI_of_a_liar"}
				if w.owner {
					list = append(list, "VI_1")
				}
				o.Hear(seconds(w.at), w.who, list)
			}
			owners, twice := o.Of(seconds(c.at), "VI_1")
			if owners != c.owners || twice != seconds(c.twice) {
				t.Errorf("%d owners, two for %v; want %d, %v", owners, twice, c.owners, seconds(c.twice))
			}
			if n, _ := o.Of(seconds(c.at), "VI_of_a_liar"); n != 0 || len(o.instances) != 1 {
				t.Error("it keeps what is said of an instance that this director has not")
			}
		})
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// TestOwnersNeverTooMuch: whatever is said, two owners have not lasted longer than the time between
// the first and the last word.
func TestOwnersNeverTooMuch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var o Owners
		o.Follow([]string{"VI_1"})
		var now, was time.Duration
		for range rapid.IntRange(1, 50).Draw(t, "words") {
			step := time.Duration(rapid.IntRange(0, 4000).Draw(t, "ms")) * time.Millisecond
			now += step
			o.Hear(now, rapid.SampledFrom([]string{"d1", "d2", "d3"}).Draw(t, "who"),
				rapid.SampledFrom([][]string{nil, {"VI_1"}}).Draw(t, "owns"))
			_, twice := o.Of(now, "VI_1")
			if twice < was || twice > now {
				t.Fatalf("two owners for %v after %v, %v before", twice, now, was)
			}
			was = twice
		}
	})
}

// TestTell: directors hear of each other's ownership, and count changes of the leader.
func TestTell(t *testing.T) {
	a, b := director(), director()
	to := b
	tell := func(_ string, data []byte) error { return to.Hear("d1", data) }
	a.Publish = tell
	for leader := range uint64(4) { // 0 is none
		if err := b.Tell("d2", b.Node().Instances, leader); err != nil { // which is owner too
			t.Fatal(err)
		}
		if err := a.Tell("d1", a.Node().Instances, 1); err != nil {
			t.Fatal(err)
		}
	}
	got := scrape(t, b, "")
	for _, want := range []string{`quorate_vrrp_owners{vrrp_instance="VI_1"} 2`,
		`quorate_vrrp_owners{vrrp_instance="VI_6"} 1`,
		`quorate_raft_leader_changes_total 2`} {
		if !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	for _, bad := range []string{`{`, `[1]`, `[` + strings.Repeat(`"",`, maxInstances) + `""]`} {
		if err := b.Hear("d3", []byte(bad)); err == nil {
			t.Errorf("taken: %.20s", bad)
		}
	}
}

// A backup soon stops repeating that it owns nothing: each message wakes all directors.
func TestTellIsQuietWithoutVIPs(t *testing.T) {
	e, sent := director(), 0
	e.Publish = func(string, []byte) error { sent++; return nil }
	for _, tt := range []struct {
		state string
		want  int
	}{{"BACKUP", quietAfter}, {"MASTER", 20}, {"BACKUP", quietAfter}} {
		sent = 0
		for range 20 {
			if err := e.Tell("d1", []node.InstanceStatus{{Name: "VI_1", State: tt.state}}, 1); err != nil {
				t.Fatal(err)
			}
		}
		if sent != tt.want {
			t.Errorf("as %s: %d messages, want %d", tt.state, sent, tt.want)
		}
	}
}

// A split brain that is known only afterwards adds the time that was not counted while it lasted.
func TestFinishedSplitBrainCountsOnce(t *testing.T) {
	for name, c := range map[string]struct {
		heard       int // seconds for which both owners were heard
		ended, want time.Duration
	}{
		"partition":          {0, 46 * time.Second, 46 * time.Second},
		"partly heard":       {10, 46 * time.Second, 46 * time.Second},
		"heard throughout":   {46, 46 * time.Second, 46 * time.Second},
		"before this worker": {0, -time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := &Exporter{Publish: func(string, []byte) error { return nil }}
				in := node.InstanceStatus{Name: "VI_1", State: "MASTER"}
				ended := time.Now().Add(c.ended)
				for second := range 60 {
					if time.Now().After(ended) {
						in.SplitBrain = &node.SplitBrain{With: "d2", Lasted: 46 * time.Second,
							Ended: ended.Add(time.Duration(max(0, second-47)) * time.Millisecond)} // each status has a new timestamp
					}
					if err := e.Tell("d1", []node.InstanceStatus{in}, 1); err != nil {
						t.Fatal(err)
					}
					if c.heard > 0 && second <= c.heard {
						if err := e.Hear("d2", []byte(`["VI_1"]`)); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(time.Second)
				}
				if _, got := e.owners.Of(e.now(), "VI_1"); got != c.want {
					t.Errorf("two owners for %v, want %v", got, c.want)
				}
			})
		})
	}
}
