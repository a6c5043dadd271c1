package netnstests

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// siteAction is something that happens to a site. It leaves the site without faults and overrides.
type siteAction struct {
	name  string
	suits func(combination) bool
	run   func(*combinedSite, *rand.Rand)
}

func everySite(combination) bool      { return true }
func clustered(c combination) bool    { return !c.has(standalonePair) }
func speaksBGP(c combination) bool    { return c.has(bgpVIP, activeActive, anycastVIP) }
func hasPrimary(c combination) bool   { return c.has(onPrimary) }
func elects(c combination) bool       { return !c.has(onPrimary) }
func steerable(c combination) bool    { return clustered(c) && elects(c) }
func reroutes(c combination) bool     { return speaksBGP(c) && (elects(c) || !c.has(bgpVIP)) }
func clusteredLVS(c combination) bool { return clustered(c) && c.needsIPVS() }

var siteActions = []siteAction{
	{"upgrade", everySite, (*combinedSite).upgradeAll},
	{"restart-vrrp", everySite, restartWorker("vrrp")},
	{"restart-checker", everySite, restartWorker("checker")},
	{"restart-cluster", clustered, restartWorker("cluster")},
	{"restart-bgp", speaksBGP, restartWorker("bgp")},
	{"reboot", elects, (*combinedSite).reboot},
	{"push", everySite, (*combinedSite).pushChange},
	{"rollback", clustered, (*combinedSite).rollBack},
	{"drain", steerable, (*combinedSite).drain},
	{"failover", steerable, (*combinedSite).failOver},
	{"rs", clusteredLVS, (*combinedSite).editServers},
	{"local", clustered, (*combinedSite).changeLocally},
	{"member", clustered, (*combinedSite).addAndRemoveMember},
	{"rekey", clustered, (*combinedSite).rekey},
	{"power-loss", elects, (*combinedSite).losePower},
	{"cable-loss", elects, (*combinedSite).loseCable},
	{"service-death", elects, (*combinedSite).loseService},
	{"total-outage", everySite, (*combinedSite).loseEverything},
	{"server-death", combination.needsIPVS, (*combinedSite).loseServer},
	{"session-loss", reroutes, (*combinedSite).loseSession},
	{"route-loss", healable, (*combinedSite).loseRoute},
	{"gateway-loss", healable, (*combinedSite).loseGateway},
	{"wrong-mtu", healable, (*combinedSite).narrowPort},
	{"packet-loss", healableWithNftables, grayAction(lossyPort.limit, (*combinedSite).setLossy)},
	{"closed-port", healable, grayAction(closedPort.limit, (*combinedSite).setPortClosed)},
	{"switchover", hasPrimary, (*combinedSite).switchOver},
	{"primary-loss", hasPrimary, (*combinedSite).losePrimary},
}

// The times of the manual, for adverts every second.
const (
	vrrpDown    = 3600 * time.Millisecond // failover.md
	fastDown    = 300 * time.Millisecond  // failover.md
	leaseDown   = 6100 * time.Millisecond // failover.md
	leasedMove  = 100 * time.Millisecond  // failover.md
	handOver    = 600 * time.Millisecond  // operate.md: a clean stop or FAULT costs the skew time
	sessionHold = 5 * time.Second         // configuration.md, track_service
	// restartWatch covers a takeover that a restart causes.
	restartWatch = 5 * time.Second
)

// owner is the director that the faults hit: the owner of the first instance.
func (s *combinedSite) owner() string { return s.judge.owner[s.vips()[0]] }

// backup returns a director other than the owner.
func (s *combinedSite) backup(r *rand.Rand) string {
	others := slices.DeleteFunc(s.running(), func(d string) bool { return d == s.owner() })
	return others[r.IntN(len(others))]
}

// preferred returns the director that has the VIPs when nothing is wrong, or otherwise under nopreempt.
func (s *combinedSite) preferred(otherwise string) string {
	if s.has(onPrimary) {
		return s.primary
	}
	if s.has(withNopreempt) {
		return otherwise
	}
	return "d1"
}

// usedBy selects the VIPs that a director serves now.
func (s *combinedSite) usedBy(d string) func(siteVIP) bool {
	owners := s.judge.owner
	return func(v siteVIP) bool { return v.instance == "" || owners[v] == d }
}

// planned is the promise of a move that the cluster or an operator chooses.
func (s *combinedSite) planned(to string) promise {
	p := promise{to: to}
	if to != "" && s.has(withLeases) {
		p.outage, p.only = leasedMove, func(v siteVIP) bool { return v.instance != "" }
	}
	return p
}

// failback is the promise of a step after which the preferred director can take its VIPs back.
func (s *combinedSite) failback() promise {
	p := s.planned(s.preferred(""))
	p.watch = restartWatch
	return p
}

func (s *combinedSite) upgradeAll(r *rand.Rand) {
	members := s.running()
	if s.has(witnessedPair) {
		members = append(members, "w")
	}
	for _, i := range r.Perm(len(members)) {
		s.judge.step("upgrade "+members[i], promise{watch: restartWatch},
			func() { s.check(s.director(members[i]).Upgrade(s.ctx)) })
	}
}

func restartWorker(name string) func(*combinedSite, *rand.Rand) {
	return func(s *combinedSite, r *rand.Rand) {
		for _, d := range []string{s.owner(), s.backup(r)} {
			s.judge.step(fmt.Sprintf("kill the %s worker of %s", name, d), promise{watch: restartWatch}, func() {
				pid := s.worker(d, name, nil)
				s.check(syscall.Kill(pid, syscall.SIGKILL))
				s.worker(d, name, map[int]bool{pid: true})
			})
		}
	}
}

func (s *combinedSite) powerOn(d string) {
	s.judge.step("boot "+d, s.failback().because("started", d), func() {
		s.boot(d)
		s.judge.watch(d)
		s.startDaemon(d)
	})
}

func (s *combinedSite) reboot(*rand.Rand) {
	d := s.owner()
	p := promise{outage: handOver, to: anyOther, only: s.usedBy(d), lasts: true}
	s.judge.step("shut down "+d, p.because("stopped", d), func() {
		s.stopDaemon(d)
		s.powerOff(d)
	})
	s.powerOn(d)
}

func (s *combinedSite) losePower(*rand.Rand) {
	d := s.owner()
	p := promise{outage: s.takeoverTime(), to: anyOther, only: s.usedBy(d), lasts: true}
	s.judge.step("cut the power of "+d, p.because("host-down", d), func() { s.powerOff(d) })
	s.powerOn(d)
}

// loseCable has the owner's cable out for longer than its checks take.
func (s *combinedSite) loseCable(*rand.Rand) {
	checksFail := 12 * time.Second // two attempts that time out
	if s.needsIPVS() {
		// Frequent checks would restore the real servers before the director preempts, whatever it knows of them.
		s.file.slowChecks, checksFail = true, checksFail+time.Minute
		s.judge.step("push the default delay_loop", promise{}, s.push)
	}
	d := s.owner()
	p := promise{outage: s.takeoverTime(), to: anyOther, only: s.usedBy(d), lasts: true, watch: checksFail}
	s.judge.step("pull the cable of "+d, p.because("link-down", d), func() { s.check(s.lab.Host(d).Link(false)) })
	s.judge.step("plug in the cable of "+d, s.failback().because("link-up", d), func() { s.check(s.lab.Host(d).Link(true)) })
	if s.file.slowChecks {
		s.file.slowChecks = false
		s.judge.step("push the short delay_loop", promise{}, s.push)
	}
}

// takeoverTime returns how long the VIPs may be out when the owner's host goes silent.
func (s *combinedSite) takeoverTime() time.Duration {
	outage := vrrpDown
	switch {
	case s.has(withLeases):
		outage = leaseDown
	case clustered(s.combination) && s.has(lvsVIP) && !s.has(withNotify, withNopreempt):
		outage = fastDown
		s.judge.await("the backups have confirmed their connections", s.judge.allFit) // a condition of fast takeover
	}
	return outage
}

// switchOver moves the primary. Its successor leaves FAULT, and then waits for adverts like any backup.
func (s *combinedSite) switchOver(r *rand.Rand) {
	from, to := s.primary, s.backup(r)
	p := promise{outage: s.scriptInterval() + vrrpDown, to: to, only: func(v siteVIP) bool { return v.instance != "" }}
	s.judge.step("make "+to+" the primary", p.because("primary-changed", from), func() {
		s.demote()
		s.promote(to)
	})
}

// losePrimary cuts the primary's power. It returns as a replica, which moves nothing.
func (s *combinedSite) losePrimary(r *rand.Rand) {
	from, to := s.primary, s.backup(r)
	p := promise{outage: s.scriptInterval() + vrrpDown, to: to, only: s.usedBy(from), lasts: true}
	if s.has(withLeases) {
		p.outage = leaseDown
	}
	s.judge.step("cut the power of the primary "+from, p.because("primary-changed", to), func() {
		s.powerOff(from)
		s.demote()
		s.promote(to)
	})
	s.powerOn(from)
}

// push applies s.file as the manual says: by a push, or by a reload of each standalone director.
func (s *combinedSite) push() {
	path := s.writeFile()
	if clustered(s.combination) {
		s.ctl(s.operator(), "push", path, "--if-rev", fmt.Sprint(s.status(s.operator()).Generation))
		return
	}
	for _, d := range s.running() {
		s.check(syscall.Kill(slices.Min(s.world.running(d, "clusterd")), syscall.SIGHUP))
	}
}

func (s *combinedSite) pushChange(*rand.Rand) {
	s.file.revision++
	s.judge.step("push", promise{watch: restartWatch}, s.push)
}

func (s *combinedSite) rollBack(r *rand.Rand) {
	s.pushChange(r)
	s.file.revision--
	s.judge.step("rollback", promise{}, func() { s.ctl(s.backup(r), "rollback", "--yes") })
}

func (s *combinedSite) drain(r *rand.Rand) {
	d, on := s.owner(), s.running()[r.IntN(len(s.running()))]
	p, used := s.planned(anyOther), s.usedBy(d)
	p.lasts, p.only = true, func(v siteVIP) bool { return v.instance != "" && used(v) }
	s.judge.step("drain "+d, p.because("drain", d), func() { s.ctl(on, "drain", d, "--yes") })
	s.judge.step("undrain "+d, s.failback().because("undrain", d), func() { s.ctl(on, "undrain", d) })
}

func (s *combinedSite) failOver(r *rand.Rand) {
	to, v := s.backup(r), s.vips()[0]
	p := s.planned(to)
	p.lasts, p.only = true, func(o siteVIP) bool { return o == v || o.instance != "" && s.has(withGroup) }
	s.judge.step("failover to "+to, p.because("failover", to),
		func() { s.ctl(s.operator(), "failover", v.addr.String(), "--to", to, "--yes") })
	s.judge.step("failover --undo", s.failback().because("failover-ended", to),
		func() { s.ctl(s.operator(), "failover", "--undo", v.addr.String()) })
}

// editServers takes a real server through its life, and never takes one away that has connections.
func (s *combinedSite) editServers(*rand.Rand) {
	v := s.vips()[slices.IndexFunc(s.vips(), func(v siteVIP) bool { return v.balanced })]
	service, spare := v.service().String(), lanAddress("k1", v.addr).String()
	rs := func(lasts bool, args ...string) {
		s.judge.step("rs "+strings.Join(args, " "), promise{lasts: lasts},
			func() { s.ctl(s.operator(), append([]string{"rs"}, args...)...) })
	}
	rs(false, "add", service, spare)
	rs(true, "weight", spare, "5")
	rs(true, "drain", spare)
	rs(true, "maint", spare)
	rs(false, "ready", spare)
	rs(true, "drain", spare)
	rs(false, "remove", spare, "--yes")
}

func (s *combinedSite) changeLocally(r *rand.Rand) {
	d, end := s.owner(), []string{"adopt", "discard"}[r.IntN(2)]
	next := s.file
	next.revision += 2 // other members must accept the owner's adverts
	s.judge.step("push --local on "+d, promise{lasts: true},
		func() { s.ctl(d, "push", "--local", s.write("local.conf", s.render(next)+localService)) })
	s.judge.step("local "+end, promise{}, func() { s.ctl(d, "local", end, "--yes") })
	if end == "adopt" {
		s.judge.step("push without the adopted change", promise{}, s.push)
	}
}

// localService is a change that affects only one host.
const localService = "static_routes {\n 192.0.2.0/24 dev eth0\n}\n"

func (s *combinedSite) addAndRemoveMember(*rand.Rand) {
	before := s.file.directors
	s.judge.step("join d4", promise{lasts: true}, func() {
		s.boot("d4")
		s.judge.watch("d4")
		s.join("d4")
	})
	s.file.directors = append(slices.Clone(before), "d4")
	s.judge.step("push with d4", promise{watch: restartWatch}, s.push)
	s.file.directors = before
	s.judge.step("member remove d4", promise{lasts: true}, func() { s.ctl(s.operator(), "member", "remove", "d4", "--yes") })
	s.judge.step("push without d4", promise{}, func() {
		s.stopDaemon("d4")
		s.powerOff("d4")
		s.check(os.RemoveAll(s.stateDir("d4")))
		s.push()
	})
}

func (s *combinedSite) rekey(r *rand.Rand) {
	for _, d := range []string{s.owner(), s.backup(r)} {
		s.judge.step("rekey "+d, promise{watch: restartWatch}, func() { s.ctl(s.operator(), "member", "rekey", d) })
	}
}

func (s *combinedSite) loseService(*rand.Rand) {
	d := s.owner()
	used := s.usedBy(d)
	s.judge.step("stop the tracked service on "+d, promise{outage: s.scriptInterval() + handOver, to: anyOther, lasts: true,
		only: func(v siteVIP) bool { return v.anycast() || v.instance != "" && used(v) }}.because("check-failed", d), s.stopServing[d])
	s.judge.step("start the tracked service on "+d, s.failback().because("check-recovered", d),
		func() { s.serve(d, localPort) })
}

// loseEverything stops all that could serve a client, so that no failover helps.
func (s *combinedSite) loseEverything(*rand.Rand) {
	hosts, port := s.running(), uint16(localPort)
	if s.needsIPVS() {
		hosts, port = []string{"rs1", "rs2"}, farmPort
	}
	s.judge.step(fmt.Sprint("stop the service on ", hosts), promise{unserved: true}, func() {
		for _, h := range hosts {
			s.stopServing[h]()
		}
	})
	back := promise{outage: siteSettles, to: s.preferred(anyOwner), breaks: true, watch: restartWatch}
	back = back.because("check-failed", s.running()...) // the move began when its old owner let go
	s.judge.step(fmt.Sprint("start the service on ", hosts),
		back.because("check-recovered", s.running()...), func() {
			for _, h := range hosts {
				s.serve(h, port)
			}
		})
}

func (s *combinedSite) loseServer(*rand.Rand) {
	const detection = 2 * time.Second // delay_loop and one retry
	s.judge.step("stop rs1", promise{outage: detection, breaks: true, lasts: true, watch: restartWatch,
		only: func(v siteVIP) bool { return v.balanced }}, s.stopServing["rs1"])
	s.judge.step("start rs1", promise{}, func() { s.serve("rs1", farmPort) })
}

// loseSession has the router close the owner's BGP session of one address family.
func (s *combinedSite) loseSession(r *rand.Rand) {
	families := s.routedFamilies()
	d, like := s.owner(), families[r.IntN(len(families))].addr
	if s.has(bgpVIP) {
		d = s.judge.owner[families[slices.IndexFunc(families, func(v siteVIP) bool { return v.addr == like })]]
	}
	session := lanAddress(d, like)
	birdc := func(verb string) func() {
		return func() {
			_, err := s.router.Query(s.ctx, fmt.Sprintf("%s n%d", verb, slices.Index(s.sessions, session)))
			s.check(err)
		}
	}
	lost, back := promise{lasts: true, watch: restartWatch}, promise{}
	if s.has(bgpVIP) && s.has(withNopreempt) { // a lower priority moves nothing
		lost, back = promise{unserved: true}, promise{outage: siteSettles}
	} else if s.has(bgpVIP) {
		lost.outage, lost.to = sessionHold+vrrpDown, anyOther
		lost.only = func(v siteVIP) bool { return v.addr.Is4() == like.Is4() || s.has(withGroup) }
		back = s.failback()
	}
	s.judge.step(fmt.Sprintf("close the BGP session of %v", session), lost.because("check-failed", d), birdc("disable"))
	s.judge.step(fmt.Sprintf("allow the BGP session of %v", session), back.because("check-recovered", d), birdc("enable"))
}
