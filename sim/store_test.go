package sim

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster/replica"
	"quorate/sim/scenario"
)

// S3 notices a disk that has forgotten what its member has said to be safe, whatever the store
// makes of it afterwards.
func TestForgottenWritesAreJudged(t *testing.T) {
	play := func(s *Session, lines ...string) error {
		for _, l := range lines {
			line, input, _ := strings.Cut(l, "\n")
			if _, err := s.Exec(line, input); err != nil {
				return fmt.Errorf("%s: %w", line, err)
			}
		}
		return nil
	}
	// forget takes away the entries after the first snapshot, but neither the term nor the vote.
	forget := func(h *Host) {
		first := h.d.disk.State.Snapshot.GetMetadata()
		h.d.disk.State.Entries = nil
		h.d.disk.State.HardState = &raftpb.HardState{Term: h.d.disk.State.HardState.Term,
			Vote:   h.d.disk.State.HardState.Vote,
			Commit: new(first.GetIndex())}
	}
	for _, tt := range []struct {
		name   string
		forget []string
		back   []string // in this order
		want   []string
	}{
		{"nobody forgets", nil, []string{"start d1 d2 d3", "run 5s"}, nil},
		{"one forgets, who is no majority", []string{"d1"}, []string{"start d2 d3", "run 4s", "start d1", "run 5s"}, nil},
		{"a majority forgets and elects without the third", []string{"d2", "d3"}, []string{"start d2 d3", "run 4s", "start d1", "run 5s"},
			[]string{"is missing committed entry 4 (term 2)",
				"applied log entry 4 before a majority had stored it: only [d1] had it on disk"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &Session{}
			if err := play(s, "world nodes=(d1,d2,d3) client=c1 seed=1", "conf d1 d2 d3\n"+threeVIP, "run 1s",
				"put /a 1", "run 1s", "put /b 1", "run 2050ms",
				"crash d1 d2 d3"); err != nil {
				t.Fatal(err)
			}
			for _, name := range tt.forget {
				forget(s.w.Host(name))
			}
			// Raft goes round in circles once it has met what cannot be, so a run may end early.
			err := play(s, append(tt.back, "put /c 1", "run 2s", "check live")...)
			if (err != nil) != (len(tt.want) > 0) || err != nil && !errors.Is(err, scenario.ErrExpect) {
				t.Fatal(err)
			}
			var all []string
			for _, e := range s.w.Journal() {
				if e.Kind == EventViolation {
					all = append(all, e.Text)
				}
			}
			text := strings.Join(all, "\n")
			for _, want := range tt.want {
				if !strings.Contains(text, want) {
					t.Errorf("no violation says %q:\n%s", want, text)
				}
			}
			if len(tt.want) == 0 && len(all) > 0 {
				t.Errorf("violated:\n%s", text)
			}
		})
	}
}

const threeVIP = "vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n @d1 priority 150\n @d2 priority 100\n @d3 priority 90\n virtual_ipaddress {\n 10.0.0.100\n }\n}"

// What goes on without end is a failure that says who, not a run that hangs: at one instant, or in
// messages that answer each other.
func TestStormsEndTheRun(t *testing.T) {
	for _, tt := range []struct {
		name  string
		begin func(w *World)
		want  string
	}{
		{"tasks at one instant", func(w *World) {
			var again func()
			again = func() { w.after(0, again) }
			w.after(0, again)
		}, "(the last was a simulator task). The simulation was stopped, because it is in a feedback loop"},
		{"a timer that is always due", func(w *World) {
			h := w.Host("d1")
			var again func()
			again = func() { h.d.feed(nil); w.after(500*time.Nanosecond, again) }
			w.after(0, again)
		}, "it is in a feedback loop"},
		{"messages of the store", func(w *World) {
			m := w.Host("d3").d.store
			var again func()
			again = func() {
				m.Feed(replica.Received{Message: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(),
					From: new(uint64(1)), To: &m.ID, Term: new(uint64(2))}}) // each gets a response
				w.after(100*time.Microsecond, again)
			}
			w.after(0, again)
		}, "has sent 5001 store messages within"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &Session{}
			for _, l := range []string{"world nodes=(d1,d2,d3) seed=1", "conf d1 d2 d3\n" + threeVIP,
				"put /a 1",
				"run 5s"} {
				line, input, _ := strings.Cut(l, "\n")
				if _, err := s.Exec(line, input); err != nil {
					t.Fatal(err)
				}
			}
			tt.begin(s.w)
			_, err := s.Exec("run 10s", "")
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Fatalf("got %v, want %q", err, tt.want)
			}
		})
	}
}
