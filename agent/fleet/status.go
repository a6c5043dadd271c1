package fleet

import (
	"context"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/internal/rules/problem"
)

// StatusBudget is how long status waits for another member: an operator in an incident must not.
const StatusBudget = time.Second

// JoinsAs stands before the name that is free for a member that was given up, in what it is told.
const JoinsAs = "; it can rejoin as "

// Reports asks every member at once, itself included, and returns the answers in the order of the
// members.
func (f *Members) Reports(ctx context.Context) []health.Report { return f.ReportsOf(ctx, f.All()) }

// ReportsOf is like Reports for some of the members.
func (f *Members) ReportsOf(ctx context.Context, members []cluster.Member) []health.Report {
	out := make([]health.Report, len(members))
	self := f.Self()
	ctx, cancel := context.WithTimeout(ctx, f.budget())
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range members {
		out[i].Member, out[i].Sources = m, f.Sources(m.Name)
		if m.ID == self.ID {
			st := f.Own()
			out[i].Status = &st
			continue
		}
		wg.Go(func() {
			asked, ping := f.Now(), f.ping(ctx, api.HostOf(m))
			st, err := f.Client(m).Node(ctx)
			if err != nil {
				if ctx.Err() != nil { // else its host has said something
					out[i].Echo = <-ping
				}
				e := api.AsError(err)
				out[i].Next, out[i].Loss = f.Next(m), f.lastLossOf(m.ID)
				out[i].Err, out[i].Failure = e.Message, e.Cause
				out[i].Denied = e.Code == api.CodeDenied && out[i].Failure == problem.NotMember
				said, as := e.Dropped, e.JoinAs
				if identity.CheckName(as) != nil {
					as = self.Name
				}
				if said != "" && out[i].Denied {
					out[i].GivenUp, out[i].JoinAs = api.Printable(said, 300), as
				}
				return
			}
			f.noteReport(m.ID, st)
			out[i].Status, out[i].Ahead = st, Ahead(asked, st.Time, f.Now())
		})
	}
	wg.Wait()
	return out
}

// Status merges what all members say; it needs no quorum. Two owners count only if a second look shows them too:
// the report of a director that has just yielded can lag behind that of the other.
func (f *Members) Status(ctx context.Context) *health.Status {
	const lag = 300 * time.Millisecond
	st := f.look(ctx)
	if slices.ContainsFunc(st.VIPs, func(l health.VIPLine) bool { return len(l.Owners) > 1 }) && pulse.Sleep(ctx, lag) {
		if again := f.look(ctx); ctx.Err() == nil {
			return again
		}
	}
	return st
}

func (f *Members) look(ctx context.Context) *health.Status {
	self := f.Self()
	if st := f.Own(); st.Removed != nil || st.Location != nil && st.Location.Clone != nil {
		return health.Merge(self.Name, []health.Report{{Member: self.Self(), Status: &st}}, f.Now())
	}
	reports := f.Reports(ctx)
	for i := range reports {
		if reports[i].Member.ID == self.ID {
			reports[i].Met = f.meet(ctx, reports)
		}
	}
	f.Reached(ctx, reports)
	st := health.Merge(self.Name, reports, f.Now())
	if mute := f.askOwners(ctx, st, reports); len(mute) > 0 {
		for i := range reports {
			if reports[i].Member.ID == self.ID {
				reports[i].Mute = mute
			}
		}
		st = health.Merge(self.Name, reports, f.Now())
	}
	f.explain(ctx, st, reports)
	return st
}

// meet pings other hosts that this one has talked to if no member answers anything, and returns one
// that does: then it is the members that are gone, and not this host that is cut off.
func (f *Members) meet(ctx context.Context, reports []health.Report) netip.Addr {
	var members []netip.Addr
	for _, r := range reports {
		if members = append(members, api.HostOf(r.Member)); r.Member.ID != f.Self().ID &&
			(r.Status != nil || r.Echo != health.EchoSilent) {
			return netip.Addr{}
		}
	}
	table, err := os.ReadFile("/proc/net/arp")
	if err != nil || len(reports) < 2 {
		return netip.Addr{}
	}
	ctx, cancel := context.WithTimeout(ctx, StatusBudget)
	defer cancel()
	asked := slices.DeleteFunc(neighbours(string(table)),
		func(a netip.Addr) bool { return slices.Contains(members, a) })
	asked = asked[:min(len(asked), maxAsked)]
	var answers []<-chan health.Echo
	for _, a := range asked {
		answers = append(answers, f.ping(ctx, a))
	}
	for i, c := range answers {
		if <-c == health.EchoAnswered {
			return asked[i]
		}
	}
	return netip.Addr{}
}

// neighbours are the hosts of the kernel's ARP table whose Ethernet address is known.
func neighbours(table string) (list []netip.Addr) {
	for line := range strings.Lines(table) {
		const known = "0x2"
		w := strings.Fields(line)
		if a, err := netip.ParseAddr(w[0]); err == nil && len(w) > 2 && w[2] == known {
			list = append(list, a)
		}
	}
	return list
}

// maxAsked is how many addresses are asked whether anybody is there.
const maxAsked = 16

// askOwners pings addresses whose owner does not answer otherwise, and returns those where nobody
// is. A stranger's adverts are easily forged, and keep all directors from taking the address. A
// member may be cut off on the network of the cluster alone.
func (f *Members) askOwners(ctx context.Context, st *health.Status,
	reports []health.Report) (mute []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, StatusBudget)
	defer cancel()
	var asked []netip.Addr
	var answers []<-chan health.Echo
	ask := func(a netip.Addr) {
		if len(asked) < maxAsked {
			asked, answers = append(asked, a), append(answers, f.ping(ctx, a))
		}
	}
	for _, l := range st.VIPs {
		if a, ok := health.VIPAddr(l.VIP); ok && l.OfStranger() {
			ask(a)
		}
	}
	self := slices.IndexFunc(reports, func(r health.Report) bool { return r.Member.ID == f.Self().ID })
	for _, r := range reports {
		if self < 0 {
			break // it was removed, and has not heard of that yet
		}
		for _, a := range r.Elsewhere(reports[self], reports) {
			ask(a)
		}
	}
	for i, c := range answers {
		if <-c == health.EchoSilent {
			mute = append(mute, asked[i])
		}
	}
	return mute
}

// Ahead is by how much a clock that showed an instant between asked and answered is before ours; 0
// when it may be right.
func Ahead(asked, showed, answered time.Time) time.Duration {
	asked, answered = asked.Round(0), answered.Round(0) // wall time
	switch {
	case showed.Before(asked):
		return showed.Sub(asked)
	case showed.After(answered):
		return showed.Sub(answered)
	}
	return 0
}
