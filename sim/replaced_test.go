package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// database is a random site whose VIP follows a primary.
type database struct {
	*schedule
	primary, replica string
}

func newDatabase(t *testing.T, seed uint64) *database {
	d := &database{schedule: newSchedule(t, seed), primary: "d1", replica: "d2"}
	d.do("world nodes=(d1,d2,d3) client=c1 seed=%d shuffle", seed)
	instance := func(name string, id int, track string) string {
		return fmt.Sprintf("vrrp_instance %s {\n interface eth0\n virtual_router_id %d\n version 3\n SETTINGS\n "+
			"virtual_ipaddress {\n 10.0.0.%[2]d\n }\n%s}\n", name, id, track)
	}
	conf := "vrrp_script leader {\n script /bin/true\n interval 0.25\n primary\n}\n" +
		instance("DB", 100, " track_script {\n leader\n }\n")
	if d.dice.IntN(4) == 0 {
		conf += instance("POOL", 101, "") + "vrrp_sync_group G {\n group {\n DB\n POOL\n }\n}\n"
	}
	settings := fmt.Sprintf("advert_int %s\n @d1 priority %s\n @^d1 priority 100\n %s",
		d.oneOf("0.2", "1"), d.oneOf("50", "100", "100", "150"), d.oneOf("", "nopreempt"))
	d.do("%s\n%s", d.oneOf("conf d1 d2 d3", "push"), strings.ReplaceAll(conf, "SETTINGS", settings))
	d.do("run 15s")
	d.do("load c1 10.0.0.100")
	return d
}

func (d *database) oneOf(list ...string) string { return list[d.dice.IntN(len(list))] }

func (d *database) runFor(least, most time.Duration) {
	d.do("run %dms", (least + time.Duration(d.dice.Int64N(int64(most-least)))).Milliseconds())
}

// keeps expects that a director holds the VIP all the time, and in the end alone.
func (d *database) keeps(owner string, span time.Duration) {
	d.t.Helper()
	w := d.s.World()
	owners := func() []string { return w.check.Owners(w.check.VIPs()[0]) }
	for end := w.Now() + span; w.Now() < end && slices.Contains(owners(), owner); {
		w.Run(w.Now() + 5*time.Millisecond)
	}
	if !slices.Equal(owners(), []string{owner}) {
		d.t.Fatalf("at %v the owners are %v, want %s\n%s", w.Now(), owners(), owner, &d.script)
	}
}

// replace takes the primary away, promotes the replica, and brings the former primary back with a passing check.
func (d *database) replace() {
	const away = 20 * time.Second
	faults := [][2]string{
		{"host-pause for=20s HOST", "mark"},
		{"host-pause for=20s stop-clock HOST", "mark"},
		{"pause HOST", "resume HOST"},
		{"split {HOST}/{*}", "heal"},
		{"nic HOST down", "nic HOST up"},
		{"crash HOST", "start HOST"},
		{"script HOST leader exit=1", "script HOST leader exit=0"}, // the database restarts
	}
	fault, w := faults[d.dice.IntN(len(faults))], d.s.World()
	back := w.Now() + away
	d.do("%s", strings.ReplaceAll(fault[0], "HOST", d.primary))
	d.runFor(100*time.Millisecond, 10*time.Second)
	d.do("script %s leader exit=0", d.replica)
	w.Run(back - time.Millisecond)
	d.do("%s", strings.ReplaceAll(fault[1], "HOST", d.primary))
	d.keeps(d.replica, 15*time.Second)
	d.do("expect client=c1 served=%s", d.replica)
	d.do("script %s leader exit=1", d.primary)
	d.primary, d.replica = d.replica, d.primary
	d.runFor(time.Second, 5*time.Second)
}

// A primary that was replaced never takes the VIP back, however it was away, and however often the roles change.
func TestReplacedPrimary(t *testing.T) {
	testenv.Heavy(t)
	t.Parallel()
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := newDatabase(t, seed)
			d.do("script d1 leader exit=0")
			d.do("script d2 leader exit=1")
			for range 3 {
				d.replace()
			}
		})
	}
}

// A successor that reaches no other host counts as isolated, but its predecessor is no director that served meanwhile.
// A drain does not give the VIP back either.
func TestLoneSuccessorKeepsVIP(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{{"", "mark"}, {"nopreempt", "mark"}, {"nopreempt", "drain d2"}} {
		d, settings := &database{schedule: newSchedule(t, 1)}, c[0]
		d.do("world nodes=(d1,d2) client=c1")
		d.do("push\nvrrp_script leader {\n script /bin/true\n interval 0.25\n primary\n}\nvrrp_instance DB {\n "+
			"interface eth0\n virtual_router_id 51\n version 3\n advert_int 0.2\n priority 100\n %s\n "+
			"virtual_ipaddress {\n 10.0.0.100\n }\n track_script {\n leader\n }\n}", settings)
		for verb := range strings.SplitSeq("run 15s;"+c[1]+";run 1s;host-pause for=20s d1;run 7s;script d2 leader exit=0;run 12.9s", ";") {
			d.do("%s", verb)
		}
		d.keeps("d2", 10*time.Second)
	}
}

// Without evidence of a replacement, the priorities decide between two primaries, as under keepalived.
func TestTruePrimaryWins(t *testing.T) {
	t.Parallel()
	const stale = "script d2 leader exit=0;run 5s;"
	const switchover = "script d1 leader exit=1;script d2 leader exit=0;"
	for name, verbs := range map[string]string{
		"paused beside a stale primary":    stale + "host-pause for=10s d1;run 10s",
		"cut off beside a stale primary":   stale + "split {d1}/{*};run 10s;heal",
		"unplugged beside a stale primary": stale + "nic d1 down;run 10s;nic d1 up",
		"promoted while the owner passes":  switchover + "run 70s;script d1 leader exit=0",
	} {
		for _, start := range []string{"conf d1 d2", "push"} {
			t.Run(name+"/"+start, func(t *testing.T) {
				d := &database{schedule: newSchedule(t, 1)}
				d.do("world nodes=(d1,d2) client=c1")
				d.do("%s\nvrrp_script leader {\n script /bin/true\n primary\n}\nvrrp_instance DB {\n interface eth0\n "+
					"virtual_router_id 51\n @d1 priority 150\n @d2 priority 100\n virtual_ipaddress {\n 10.0.0.100\n }\n "+
					"track_script {\n leader\n }\n}", start)
				for verb := range strings.SplitSeq("run 15s;"+verbs+";run 6s", ";") {
					d.do("%s", verb)
				}
				d.keeps("d1", 5*time.Second)
			})
		}
	}
}
