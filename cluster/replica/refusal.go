package replica

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// refusal is why a message was not passed to raft.
type refusal struct {
	reason string
	remedy string
	weight weight
}

// todo adds what an operator does about it.
func (w *refusal) todo(format string, args ...any) *refusal {
	w.remedy = fmt.Sprintf(format, args...)
	return w
}

// weight says who is to hear of a refusal.
type weight uint8

const (
	silent weight = iota // nobody: it happens in every cluster
	// operators, if it goes on: after a partition or an election it happens for a moment
	passing
	grave // operators: no well-behaved member does that
)

func lie(format string, args ...any) *refusal {
	return &refusal{reason: clip(fmt.Sprintf(format, args...)), weight: grave}
}

func untimely(format string, args ...any) *refusal {
	return &refusal{reason: clip(fmt.Sprintf(format, args...)), weight: passing}
}

// clip bounds a reason, which may quote what was sent.
func clip(s string) string {
	const most = 400
	if len(s) > most {
		s = strings.ToValidUTF8(s[:most], "") + "…"
	}
	return s
}

var (
	late  = &refusal{} // sent to a leader that is none any more
	again = &refusal{} // what follows from a refusal that was told
)

// claim is who says that it leads, and in which term.
type claim struct{ from, term uint64 }

// sender is what is remembered of another member's messages. Only members have one, so strangers
// cost no memory.
type sender struct {
	id    uint64
	heard uint64 // tick of its last message that was not refused; 0: none

	// The present series of refusals.
	why         refusal
	times       int
	first, last uint64 // ticks
	logAt       uint64 // tick from which it is logged again

	term   uint64 // the highest that was not believed
	reads  int    // MsgReadIndex without an answer
	ahead  uint64 // the later term from which it has answered this leader; 0: none
	forced uint64 // tick of the last re-election that it caused; 0: none
}

const (
	refusalTicks = 300  // a series ends after so long without another one
	logTicks     = 600  // between log lines about one member
	lateTicks    = 3000 // who was held up or cut off has found its way back by then
	skipTicks    = 6000 // an entry that was skipped is in the status for so long
)

const (
	awaitLate = "this usually clears within a minute. If it does not, log in to %[1]s and check its load " +
		"(top) and its network (clusterctl status)"
	findLate = "log in to %[1]s and check its load (top) and its network (clusterctl status). If neither " +
		"explains the messages, %[1]s may be compromised. To remove it, run on another director: " +
		"clusterctl member remove %[1]s"
)

func (r *Replica) sender(id uint64) *sender {
	if i := slices.IndexFunc(r.senders, func(s *sender) bool { return s.id == id }); i >= 0 {
		return r.senders[i]
	}
	return nil
}

// keepSenders makes the list fit the member list.
func (r *Replica) keepSenders() {
	var list []*sender
	for _, m := range r.roster.Members {
		if m.ID == r.cfg.Self.ID {
			continue
		}
		s := r.sender(m.ID)
		if s == nil {
			s = &sender{id: m.ID}
		}
		list = append(list, s)
	}
	r.senders = list
}

// refuse notes a message that raft does not get.
func (r *Replica) refuse(m *raftpb.Message, why *refusal) {
	s := r.sender(m.GetFrom())
	if why.weight == silent || s == nil {
		if s != nil && why == again && s.times > 0 {
			s.times, s.last = s.times+1, r.ticks
		}
		return
	}
	// Moments apart from each other, as elections are, do not make a refusal that goes on, unless
	// the sender has forced such an election.
	apart := r.ticks-s.last > uint64(r.cfg.ElectionTicks) && s.forced < s.first
	if s.times == 0 || apart && !r.tells(s) {
		s.times, s.first = 0, r.ticks
	}
	s.times, s.last = s.times+1, r.ticks
	if why.weight >= s.why.weight {
		s.why = *why
	}
	if r.tells(s) && r.ticks >= s.logAt {
		s.logAt = r.ticks + logTicks
		x := r.refusal(s)
		next := cmp.Or(x.Todo, "run clusterctl status to see what to do")
		// Log parsers written for release c5548a8c read the remedy from "todo".
		r.report(LevelWarn, "rejecting messages from member", "member", s.id, "name", x.Member, "type",
			m.GetType().String(), "reason", x.Reason, "messages", x.Times, "next", next, "todo", next)
	}
}

// tells reports whether operators should know of the refusals.
func (r *Replica) tells(s *sender) bool {
	return s.why.weight == grave || s.why.weight == passing && s.last-s.first > uint64(3*r.cfg.ElectionTicks)
}

// forgive ends what is over.
func (r *Replica) forgive() {
	for _, s := range r.senders {
		if s.times > 0 && r.ticks-s.last > refusalTicks {
			if r.tells(s) {
				r.report(LevelInfo, "no longer rejecting messages from member", "member", s.id)
			}
			s.times, s.why, s.term = 0, refusal{}, 0
		}
	}
	if r.skipped.Reason != "" && r.ticks-r.skippedAt > skipTicks {
		r.skipped = cluster.Refusal{}
	}
}

// refusals is what Status shows.
func (r *Replica) refusals() (list []cluster.Refusal) {
	if r.skipped.Reason != "" {
		list = append(list, r.skipped)
	}
	for _, s := range r.senders {
		if s.times > 0 && r.tells(s) {
			list = append(list, r.refusal(s))
		}
	}
	return list
}

// refusal is the present series, in words.
func (r *Replica) refusal(s *sender) cluster.Refusal {
	m, _ := r.roster.Find(s.id)
	x := cluster.Refusal{Member: m.Name, Reason: s.why.reason, Todo: s.why.remedy, Times: s.times}
	if s.why.weight == passing {
		todo := findLate
		if x.Late = s.last-s.first <= lateTicks; x.Late {
			todo = awaitLate
		}
		x.Todo = fmt.Sprintf(todo, m.Name)
	}
	return x
}

// skip passes over an entry of the log that cannot be applied. The decision depends on nothing but
// the entry and what was applied before, so that all members make the same, at any time.
func (r *Replica) skip(e *raftpb.Entry, why error) {
	text := clip(why.Error())
	r.skipped.Reason, r.skippedAt = fmt.Sprintf("all members skipped log entry %d: %s", e.GetIndex(),
		text), r.ticks
	r.skipped.Times++
	r.report(LevelError, "skipped a log entry that cannot be applied; all other members skip it too", "index",
		e.GetIndex(), "term", e.GetTerm(), "reason", text)
}
