package liveness

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"quorate/node/internal/event"
)

// watchedHost is what happens to the host of an owner that a Prober watches.
type watchedHost struct {
	dead         time.Duration // from when on it answers nobody; 0: never
	auto         bool          // dead_interval auto
	loss         float64       // of frames, each way
	slow         time.Duration // the longest that an answer takes
	every, stall time.Duration // so often it stands still, for so long
	network      bool          // the whole network does, too
	alone        bool          // there is no other host
}

func (h watchedHost) answers(at time.Duration) bool {
	return (h.dead == 0 || at < h.dead) && (h.every == 0 || at%h.every >= h.stall)
}

// alarms returns when it was found silent.
func (h watchedHost) alarms(seed uint64, until time.Duration) (list []time.Duration) {
	owner := event.WatchedOwner{Interface: "eth0", Host: netip.MustParseAddr("10.0.0.1"),
		Patience: 300 * time.Millisecond, NeedsBystander: h.auto}
	r := rand.New(rand.NewPCG(seed, 1))
	l := &Prober{}
	other := event.Bystander{Interface: "eth0", Addr: netip.MustParseAddr("10.0.0.3")}
	away := event.Bystander{Interface: "eth0", Addr: netip.MustParseAddr("10.0.0.4")}
	watch := event.WatchOwners{List: []event.WatchedOwner{owner}}
	if !h.alone {
		watch.Bystanders = []event.Bystander{away, other}
	}
	l.Step(time.Second, watch)
	type answer struct {
		event.Answered
		at time.Duration
	}
	var back []answer
	for {
		now, _ := l.Deadline()
		if now > until {
			return list
		}
		now += time.Duration(r.IntN(2000)) * time.Microsecond // a timer is late
		for len(back) > 0 && back[0].at <= now {
			l.Step(now, back[0].Answered)
			back = back[1:]
		}
		l.Step(now, event.Tick{})
		for _, a := range l.Ready() {
			switch a := a.(type) {
			case event.OwnerSilent:
				if a.For > 0 { // else it answers again
					list = append(list, now)
				}
			case event.AskOwner:
				answers := h.answers(now)
				switch a.Addr {
				case away.Addr:
					answers = false
				case other.Addr:
					answers = !h.network || h.answers(now)
				}
				if answers && r.Float64() >= h.loss && r.Float64() >= h.loss {
					back = append(back, answer{a.Answered, now + time.Duration(r.Int64N(int64(h.slow+1)))})
				}
			}
		}
	}
}

// TestProber proves that an owner which dies is noticed in time, and
// that for hours a fifth of all frames may be lost each way, and answers take their time, without a
// false alarm. Who has never answered is never missed.
func TestProber(t *testing.T) {
	for seed := range uint64(200) {
		fails := 5*time.Second + time.Duration(seed)*time.Millisecond
		for what, c := range map[string]struct {
			host watchedHost
			most time.Duration
		}{
			"died":                             {watchedHost{dead: fails}, 230 * time.Millisecond},
			"died, and there is no other host": {watchedHost{dead: fails, alone: true}, 1000 * time.Millisecond},
		} {
			at := c.host.alarms(seed, 10*time.Second)
			if len(at) != 1 || at[0] < fails || at[0] > fails+c.most {
				t.Fatalf("seed %d: it %s at %v, noticed at %v", seed, what, fails, at)
			}
		}
	}
	for what, h := range map[string]watchedHost{
		"a fifth of all frames is lost":          {loss: 0.2, slow: 3 * time.Millisecond},
		"answers take up to 20 ms":               {loss: 0.1, slow: 20 * time.Millisecond},
		"all stands still for 0.12 s, often":     {every: time.Second, stall: 120 * time.Millisecond},
		"the network stands still for 10 s":      {every: time.Minute, stall: 10 * time.Second, network: true, loss: 0.1},
		"it does for 0.8 s, nobody else there":   {every: time.Minute, stall: 800 * time.Millisecond, alone: true},
		"who never answered is never missed":     {dead: 1},
		"auto never decides without a reference": {dead: 5 * time.Second, alone: true, auto: true},
	} {
		if at := h.alarms(1, 2*time.Hour); len(at) > 0 {
			t.Errorf("%s: false alarms at %v", what, at)
		}
	}
	// Who stands still for longer is known after the first time.
	if at := (watchedHost{every: time.Minute, stall: 400 * time.Millisecond}).alarms(1,
		time.Hour); len(at) != 1 {
		t.Errorf("a host that stands still for 0.4 s each minute is found dead at %v", at)
	}
}
