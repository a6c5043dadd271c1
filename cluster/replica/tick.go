package replica

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3"

	"quorate/cluster"
)

// restingTicks is the time between two heartbeats when nothing was written for a while, which is
// most of the time: each heartbeat wakes all members. Two come before anybody loses patience.
func (c *Config) restingTicks() uint64 { return uint64(max(c.ElectionTicks/2, 1)) }

// Deadline is when the next Tick is wanted: the next one at which there may be something to do.
func (r *Replica) Deadline() (time.Duration, bool) {
	return r.tickAt + time.Duration(r.idle())*r.cfg.Tick, !r.ended
}

// idle is how many of the coming ticks the driver may sleep through: nothing happens at them. A
// follower that misses a heartbeat sleeps no more, so that one which was held up reads what waits
// for it before it loses patience.
func (r *Replica) idle() uint64 {
	last := r.beatAt
	switch {
	case !r.rests():
		return 0
	case !r.patience.leads:
		last = r.heardAt + 2
	}
	return max(last+r.cfg.restingTicks(), r.ticks+1) - r.ticks - 1
}

// rests reports that there is nothing to do, and has not been for a while.
func (r *Replica) rests() bool {
	quiet := r.ticks-r.workedAt >= uint64(r.cfg.ElectionTicks) && !r.busy
	noRequests := r.asked.readers == nil && len(r.held)+len(r.open)+len(r.reads)+len(r.early) == 0
	noPlans := r.leaving == 0 && r.stopping == 0 && r.reelection.due == 0
	return quiet && noRequests && noPlans && r.leader != raft.None
}

// sleptThrough counts the ticks that have passed since the last event and were of no use.
func (r *Replica) sleptThrough() error {
	for n := r.idle(); n > 0 && r.now >= r.tickAt; n-- {
		r.tickAt += r.cfg.Tick
		if err := r.count(); err != nil {
			return err
		}
	}
	return nil
}

// tick counts one unit of time, if it is due. A replica that was held up does not make up for what
// it missed: it would call an election before it has read what waits for it.
func (r *Replica) tick() error {
	if r.now < r.tickAt {
		return nil
	}
	r.tickAt += r.cfg.Tick
	if r.tickAt <= r.now {
		r.tickAt += (r.now - r.tickAt) / r.cfg.Tick * r.cfg.Tick
		if r.tickAt <= r.now {
			r.tickAt += r.cfg.Tick
		}
	}
	return r.count()
}

func (r *Replica) count() error {
	r.ticks++
	r.tickRaft()
	if err := r.reelect(); err != nil {
		return err
	}
	if r.leaving != 0 && r.ticks >= r.leaving {
		return ErrRemoved
	}
	if r.hasQuorum() {
		r.noLeaderAt, r.lost = 0, false
	} else {
		if r.noLeaderAt == 0 {
			r.noLeaderAt = r.ticks
		}
		r.lost = time.Duration(r.ticks-r.noLeaderAt)*r.cfg.Tick >= r.cfg.NoQuorumAfter
	}
	r.forget()
	r.forgive()
	r.maintainMembers()
	r.yield()
	return r.tellTime()
}

// tellTime has a state machine that depends on time learn through the log how much has passed,
// about once in an election time-out. The ticks of the leader count, and those of countElection: a
// lease must not end early, and may end late.
func (r *Replica) tellTime() error {
	if r.rn.BasicStatus().RaftState != raft.StateLeader {
		r.timedAt = r.ticks
		return nil
	}
	r.grownAt = r.ticks
	ticks, every := r.ticks-r.timedAt, uint64(r.cfg.ElectionTicks)
	if r.cfg.Volatile {
		every *= 5 // so that the group rests meanwhile
	}
	if ticks < every {
		return nil
	}
	if e := r.state.Elapsed(time.Duration(ticks) * r.cfg.Tick); e != nil {
		if err := r.rn.Propose(e); errors.Is(err, raft.ErrProposalDropped) {
			return nil // next time more has passed
		} else if err != nil {
			return err
		}
	}
	r.timedAt = r.ticks
	return nil
}

// countElection makes a new leader's first entries count the time since its log last grew. The first one
// starts the leases that were renewed under the previous leader.
//
// A gap that is longer than one election does not count. A holder may have taken it for an outage of the store,
// and then keeps its VIPs for some seconds after that outage (without_quorum hold).
func (r *Replica) countElection() {
	gap := time.Duration(r.ticks-r.grownAt)*r.cfg.Tick - r.cfg.Tick
	election := time.Duration(2*r.cfg.ElectionTicks) * r.cfg.Tick
	if r.grownAt = r.ticks; r.cfg.Volatile || gap <= 0 || gap >= min(election, cluster.LeaderGap) {
		return
	}
	for _, d := range []time.Duration{0, gap} {
		if e := r.state.Elapsed(d); e == nil || r.rn.Propose(e) != nil {
			return // leases may end late
		}
	}
}

// leaderAlive is stricter than hasQuorum: what is handed to a leader that has missed a few
// heartbeats is probably lost and its fate unknown, so it is better kept until there is a sign of
// life or another leader.
func (r *Replica) leaderAlive() bool {
	return r.leader != 0 && (r.leader == r.cfg.Self.ID || r.ticks-r.heardAt <= r.cfg.restingTicks()+1)
}
