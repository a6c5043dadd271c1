package netnstests

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorate/internal/harness/lab"
	"quorate/internal/harness/poll"
)

// A promise is what the manual says about one step.
type promise struct {
	// outage is the longest time for which requests may fail. 0 makes the step harmless.
	outage time.Duration
	// to is the director that must get the VIPs, anyOther, or "" if they must stay.
	to string
	// only limits the move and the outage to some VIPs. nil means all.
	only func(siteVIP) bool
	// breaks lets connections break although their VIP stays, because their server has gone.
	breaks bool
	// lasts says that a fault or an override remains after the step.
	lasts bool
	// unserved says that some clients must fail until the fault ends.
	unserved bool
	// watch is how long after the step its effects can begin, if that is more than a second.
	watch time.Duration
	// causes are the true ones of a move. Status and why must name one of them.
	causes []truth
}

// because returns the promise with a true cause of its moves.
func (p promise) because(reason string, directors ...string) promise {
	p.causes = append(p.causes, truth{reason, directors})
	return p
}

const (
	anyOther = "another director"
	anyOwner = "any director"
	// labSlack is added to each outage of the manual: the rounding of its figures, and the time that daemons
	// which share a CPU need to react.
	labSlack = time.Second
	// changeOver is for how long SYNs may need repeating when a VIP moves without a fault: the old owner lets go
	// at the new owner's first advert, which precedes its announcement.
	changeOver = 500 * time.Millisecond
	// siteSettles is how long a site may take to serve all clients and to say so.
	siteSettles = 90 * time.Second
)

// siteJudge watches a site from outside: as its clients, by ARP, and in the log of its notify scripts.
type siteJudge struct {
	*combinedSite
	began    time.Time
	interval time.Duration // between requests
	arp      *arpWatch
	loads    map[siteVIP]*lab.Load
	held     map[siteVIP]lab.Conns
	owner    map[siteVIP]string
	since    time.Time      // the end of the last step
	notified int            // lines of the notify log until then
	name     string         // of the current step
	logged   map[string]int // the size of each director's log before it
	broken   bool           // it has broken a promise
}

func (s *combinedSite) client(v siteVIP) lab.Client {
	return lab.Client{Host: s.lab.Host("client"), To: v.service(), Strict: true}
}

// startJudge starts the clients, and waits until the site has settled.
func (s *combinedSite) startJudge() {
	j := &siteJudge{combinedSite: s, began: time.Now(), since: time.Now(), interval: 100 * time.Millisecond,
		loads: map[siteVIP]*lab.Load{}, held: map[siteVIP]lab.Conns{}, owner: map[siteVIP]string{},
		logged: map[string]int{}}
	if s.needsIPVS() {
		j.interval = 250 * time.Millisecond
	}
	s.judge, j.arp = j, &arpWatch{interval: j.interval}
	for _, v := range s.vips() {
		if v.instance != "" {
			j.arp.addrs = append(j.arp.addrs, v.addr)
		}
		j.loads[v] = s.client(v).Load(s.ctx, j.interval)
	}
	s.Cleanup(func() {
		for v, load := range j.loads {
			load.Stop()
			j.held[v].Close()
		}
	})
	for _, d := range s.file.directors {
		j.watch(d)
	}
	j.step("form", promise{outage: siteSettles, to: s.preferred(anyOwner), watch: 5 * time.Second}, func() {})
}

func (j *siteJudge) watch(d string) { j.check(j.arp.watch(j.ctx, j.lab, d)) }

// step does something to the site, waits until the site has settled, and compares the result with the promise.
func (j *siteJudge) step(name string, p promise, do func()) {
	j.name, j.broken = name, false
	defer j.explain()
	j.Logf("%s %5.1f s: %s", time.Now().Format("15:04:05.000"), time.Since(j.began).Seconds(), name)
	routes := j.anycastRoutes()
	do()
	time.Sleep(max(p.watch, time.Second))
	if p.unserved {
		j.awaitAlarm()
		return // the next step ends the fault
	}
	before := j.owner
	j.await("the site settles", func() (err error) {
		j.owner, err = j.settled(p, before)
		return err
	})
	if !p.lasts {
		j.await("status is HEALTHY", j.healthy)
	}
	end := time.Now()
	notes := j.notifyLog()
	for _, v := range j.vips() {
		p := p
		if p.only != nil && !p.only(v) {
			p.outage, p.to, p.breaks = 0, "", false
		}
		moved := before[v] != j.owner[v] || v.anycast() && routes != j.anycastRoutes()
		j.judgeRequests(v, p, moved, end)
		j.judgeOwners(v, p, before[v], notes[j.notified:])
		j.judgeConnections(v, p, moved)
	}
	for _, v := range j.vips() {
		if from := before[v]; from != "" && from != j.owner[v] && clustered(j.combination) {
			j.judgeCause(v, p.causes)
		}
	}
	if j.has(vipAsSource) {
		j.judgeSources()
	}
	j.since, j.notified = end, len(notes)
	j.reopen()
}

// judgeSources finds connections to members and etcd that leave from a VIP, and so would die with its next move.
func (j *siteJudge) judgeSources() {
	for _, d := range j.running() {
		for _, v := range j.vips() {
			filter := fmt.Sprintf("src [%v] and ( dport = :%s or dport = :2379 )", v.addr, clusterPort)
			out, err := j.lab.Host(d).Command(j.ctx, "ss", "-Htn", "state", "established", filter).Output()
			if j.check(err); len(out) > 0 {
				j.violated("%s has connections from the VIP %v:\n%s", d, v.addr, out)
			}
		}
	}
}

// anycastRoutes returns the router's next hops for the anycast VIPs. Connections break when they change.
func (j *siteJudge) anycastRoutes() (routes string) {
	for _, v := range j.vips() {
		if v.anycast() {
			family := map[bool]string{true: "-4", false: "-6"}[v.addr.Is4()]
			out, err := j.lab.Host("gw").Command(j.ctx, "ip", family, "route", "show", v.addr.String()).Output()
			j.check(err)
			routes += string(out)
		}
	}
	return routes
}

// explain shows what the directors logged during a step that broke its promise.
func (j *siteJudge) explain() {
	j.blameless = j.blameless || j.broken // the ends of the logs would say nothing more
	for _, d := range j.file.directors {
		text := j.logOf(d)
		if lines := strings.Split(text[j.logged[d]:], "\n"); j.broken {
			j.Logf("---- %s\n%s", d, strings.Join(lines[:min(len(lines), 100)], "\n"))
		}
		j.logged[d] = len(text)
	}
}

func (j *siteJudge) await(what string, check func() error) {
	j.Helper()
	err := poll.Until(context.Background(), siteSettles, what, func() error {
		err := check()
		if err != nil {
			time.Sleep(2 * j.interval) // leave the CPU to the directors
		}
		return err
	})
	if err != nil {
		j.broken = true
		routes, _ := j.lab.Host("gw").Command(j.ctx, "sh", "-c", "ip route; ip -6 route; ip neighbour").CombinedOutput()
		defer j.Logf("the router has:\n%s\nstatus: %v", routes, j.tryCtl(j.operator(), "status"))
		j.Fatalf("after %q: %v", j.name, err)
	}
}

func (j *siteJudge) violated(format string, args ...any) {
	j.Helper()
	j.broken = true
	j.Errorf("after %q: %s", j.name, fmt.Sprintf(format, args...))
}

// settled returns the owners, if all recent requests were served and only the promised owners answer ARP.
func (j *siteJudge) settled(p promise, before map[siteVIP]string) (map[siteVIP]string, error) {
	owners, recent := map[siteVIP]string{}, time.Now().Add(-8*j.interval)
	for _, v := range j.vips() {
		seen := lab.Summarize(j.loads[v].Since(recent), j.interval)
		if seen.Lost > 0 || seen.Sent < 6 {
			return nil, fmt.Errorf("%v: %d recent requests were served; last error: %v", v.addr, seen.Sent-seen.Lost,
				lab.Summarize(j.loads[v].Since(j.since), j.interval).LastError)
		}
		if v.instance == "" {
			continue
		}
		hosts := j.arp.answered(v.addr, recent)
		if len(hosts) != 1 {
			return nil, fmt.Errorf("%v answer ARP for %v", hosts, v.addr)
		}
		owners[v] = hosts[0]
		if p.to != "" && p.to != anyOwner && (p.only == nil || p.only(v)) &&
			(p.to == anyOther && hosts[0] == before[v] || p.to != anyOther && hosts[0] != p.to) {
			return nil, fmt.Errorf("%s answers ARP for %v, want %s", hosts[0], v.addr, p.to)
		}
	}
	for v, owner := range owners {
		for other := range owners {
			if j.has(withGroup) && owners[other] != owner {
				return nil, fmt.Errorf("the sync group is split: %v", owners)
			}
		}
		if told := j.toldMaster(v); j.has(withNotify) && !slices.Equal(told, []string{owner}) {
			return nil, fmt.Errorf("%s answers for %v, but the last notify script says MASTER on %v", owner, v.addr, told)
		}
	}
	return owners, nil
}

// healthy asks each director of a standalone pair, and one member of a cluster.
func (j *siteJudge) healthy() error {
	for _, d := range j.running() {
		if h := j.health(d); h.Verdict != "HEALTHY" && !j.onlyLacksNftables(h) {
			return fmt.Errorf("%s says %+v", d, h)
		}
		if !j.has(standalonePair) {
			break
		}
	}
	return nil
}

// allFit asks whether every backup would serve as well as its owner.
func (j *siteJudge) allFit() error {
	for _, v := range j.health(j.operator()).VIPs {
		for _, c := range v.Next {
			if c.Fitness.Verdict != "fit" {
				return fmt.Errorf("%s: %+v", v.Instance, c)
			}
		}
	}
	return nil
}

// onlyLacksNftables reports whether the only problems are that leases cannot be enforced, on a guest's kernel
// without nftables. That fault never ends, so DEGRADED is the right verdict.
func (j *siteJudge) onlyLacksNftables(h health) bool {
	for _, p := range h.Problems {
		if p.Severity != "HEALTHY" && !strings.Contains(p.Text, "the kernel has no nftables") {
			return false
		}
	}
	return j.needsIPVS() && j.has(withLeases) && h.Verdict == "DEGRADED"
}

// awaitAlarm waits until clients fail, and then for every director's status to admit it.
func (j *siteJudge) awaitAlarm() {
	j.await("clients fail", poll.True(func() bool {
		return slices.ContainsFunc(j.vips(), func(v siteVIP) bool {
			return lab.Summarize(j.loads[v].Since(j.since), j.interval).Gap >= time.Second
		})
	}))
	for _, d := range j.running() {
		j.await("status reports the outage", func() error {
			if h := j.health(d); h.Verdict == "HEALTHY" || h.Verdict == "" || j.onlyLacksNftables(h) {
				return fmt.Errorf("clients fail, but %s says %+v", d, h)
			}
			return nil
		})
	}
}

// judgeRequests checks the requests that were sent during the step.
func (j *siteJudge) judgeRequests(v siteVIP, p promise, moved bool, end time.Time) {
	j.await("the requests end", poll.True(func() bool { return !j.loads[v].Pending(end) }))
	requests := slices.DeleteFunc(j.loads[v].Since(j.since), func(e lab.Exchange) bool { return !e.Sent.Before(end) })
	seen := lab.Summarize(requests, j.interval)
	if seen.Lost == 0 {
		return
	}
	outage := seen.LastLost.Sub(seen.FirstLost) + j.interval
	text := fmt.Sprintf("%v lost %d of %d requests in %v from %s (%v)", v.addr, seen.Lost, seen.Sent,
		outage.Round(time.Millisecond), seen.FirstLost.Format("15:04:05.000"), seen.LastError)
	// A request that is open at a move is a connection that is not synced. For IPVS, clusterd suppresses its
	// reset until it is, but that needs nftables, which a guest lacks.
	failed := slices.ContainsFunc(requests, func(e lab.Exchange) bool {
		return e.Err != nil && !errors.Is(e.Err, lab.ErrSYNLost) && !errors.Is(e.Err, lab.ErrBroken)
	})
	sampled := outage.Round(j.interval) // two requests are never exactly one interval apart
	if p.outage == 0 && (failed || !moved || sampled > changeOver+seen.Pause) || outage > p.outage+labSlack+seen.Pause {
		j.violated("%s; the manual allows %v", text, p.outage)
	} else if p.outage != siteSettles {
		j.Logf("    %s, within %v", text, p.outage)
	}
}

// judgeOwners checks that a VIP moved only if it had to, and then only once.
func (j *siteJudge) judgeOwners(v siteVIP, p promise, before string, notes []notifyLine) {
	if v.instance == "" || p.to == anyOwner || p.outage == siteSettles {
		return
	}
	after := j.owner[v]
	if p.to == "" {
		after = before
	}
	if hosts := j.arp.answered(v.addr, j.since); slices.ContainsFunc(hosts, func(h string) bool { return h != before && h != after }) {
		j.violated("%v answered ARP for %v, which was to go from %s to %s", hosts, v.addr, before, after)
	}
	promoted := before == after
	for _, n := range notes {
		switch {
		case n.instance != v.instance:
		case n.state == "MASTER" && n.host == after && !promoted:
			promoted = true
		case n.state == "MASTER" || n.host == after && promoted:
			j.violated("needless notify script %v; %v was to go from %s to %s", n, v.addr, before, after)
		}
	}
}

// judgeCause checks the explanation of a move, on the director that got the VIP.
func (j *siteJudge) judgeCause(v siteVIP, want []truth) {
	told, err := j.lastMove(j.owner[v], v.instance)
	switch {
	case err != nil:
		j.violated("%v", err)
	case !slices.ContainsFunc(want, func(t truth) bool { return t.fits(told.Cause) }):
		j.violated("%s moved because of %v, but why says %+v: %s", v.instance, want, told.Cause, told.Because)
	}
}

// keepsConnections reports whether the manual promises that connections survive a move.
func (j *siteJudge) keepsConnections(v siteVIP) bool { return v.balanced && !j.has(standalonePair) }

// releases reports whether the manual promises that a move resets the connections that wait.
func (j *siteJudge) releases(v siteVIP) bool {
	return j.has(withRelease, onPrimary) && clustered(j.combination) && v.instance != "" && !v.balanced
}

// judgeRelease looks at the client's kernel, because a request would end the connection anyway.
func (j *siteJudge) judgeRelease(v siteVIP) {
	var ends []string
	for _, c := range j.held[v] {
		ends = append(ends, "src "+c.LocalAddr().String())
	}
	err := poll.Until(j.ctx, releaseLimit*patience, "the clients are released", poll.Empty(func() string {
		return strings.Join(j.sockets("client", strings.Join(ends, " or ")), "")
	}))
	if err != nil {
		j.violated("%v", err)
	}
}

func (j *siteJudge) judgeConnections(v siteVIP, p promise, moved bool) {
	if moved && j.releases(v) && len(j.held[v]) > 0 {
		j.judgeRelease(v)
	}
	if p.breaks || (moved || p.outage == siteSettles) && !j.keepsConnections(v) {
		return
	}
	if broken, err := j.held[v].Ask(); broken > 0 {
		j.violated("%d of %d connections to %v broke: %v", broken, len(j.held[v]), v.addr, err)
	}
}

// reopen replaces the long-lived connections, and leaves time for their sync.
func (j *siteJudge) reopen() {
	for _, v := range j.vips() {
		j.held[v].Close()
		var err error
		if j.held[v], err = j.client(v).OpenMany(j.ctx, 8); err != nil {
			j.violated("%v", err)
		}
	}
	if j.needsIPVS() || slices.ContainsFunc(j.vips(), j.releases) {
		time.Sleep(time.Second)
	}
}

// notifyLine is one run of the notify script.
type notifyLine struct{ host, instance, state string }

func (j *siteJudge) notifyLog() (all []notifyLine) {
	for line := range strings.Lines(string(readFile(j, filepath.Join(j.dir, "notify.txt")))) {
		if f := strings.Fields(line); len(f) == 3 && f[2] != "MASTER_RX_LOWER_PRI" {
			all = append(all, notifyLine{f[0], f[1], f[2]})
		}
	}
	return all
}

// toldMaster returns the running directors whose last notify script for a VIP was for MASTER.
func (j *siteJudge) toldMaster(v siteVIP) []string {
	last := map[string]string{}
	for _, n := range j.notifyLog() {
		if n.instance == v.instance {
			last[n.host] = n.state
		}
	}
	return slices.DeleteFunc(j.running(), func(d string) bool { return last[d] != "MASTER" })
}
