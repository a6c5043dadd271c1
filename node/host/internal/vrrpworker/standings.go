package vrrpworker

import (
	"maps"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/internal/releaser"
	"quorate/node/host/numbers"
	"quorate/vrrp"
)

// arrivalPoll is the interval of looking for the end of announcements and notify scripts.
const arrivalPoll = 20 * time.Millisecond

// standings tells the checker worker where the instances with release_clients stand.
type standings struct {
	site      stranded.Site
	board     *numbers.Board // nil until the first such instance
	outdated  bool           // an instance may have changed its state
	instances map[string]*tenancy
	told      stranded.Standings
	polling   bool
}

// touch notes a possible change. Standings that were told are also withdrawn, or a later push would find them.
func (s *standings) touch() { s.outdated = len(s.site.VIPs)+len(s.told) > 0 }

// tenancy is the state of an instance.
type tenancy struct {
	state    vrrp.State
	since    time.Duration
	subjects []string // of its notify scripts
	arrived  bool     // later announcements and scripts do not count

	relieved, rescues bool // see node.Detail
}

func (w *worker) configureStandings(c *config.Config) {
	s := &w.standings
	if !w.cfg.Clustered() || w.cfg.RunDir == "" {
		w.report.SetCondition("release_clients", releaseWithoutCluster(c))
		return
	}
	s.site = stranded.SiteOf(c)
	w.kept.drained, w.kept.landmarks = s.site.Drained(), keptaddr.Landmarks(c)
	if s.touch(); s.outdated && s.board == nil {
		s.board = new(releaser.Board(w.cfg.RunDir))
		trouble := w.loop.ErrorSink()
		go s.board.Run(w.loop.Context(), func(err error) { trouble("instance states for release_clients", err) })
	}
}

// releaseWithoutCluster returns the remark for a standalone director, or none.
func releaseWithoutCluster(c *config.Config) node.Condition {
	keyword := ""
	for _, i := range c.Instances {
		if c.Cluster.DrainTime(i.Name) > 0 {
			keyword = "drain_connections"
		} else if c.Cluster.ReleasesClients(i.Name, false) && keyword == "" {
			keyword = "release_clients"
		}
	}
	if keyword == "" {
		return node.Condition{}
	}
	return node.Condition{Remark: true, Text: keyword + " has no effect, because this director is in no cluster",
		Todo: "delete the line, or make the directors a cluster: clusterctl init --help"}
}

// readStandings runs after a step has queued its announcements and scripts.
func (w *worker) readStandings() {
	s, now := &w.standings, map[string]*tenancy{}
	states := map[string]vrrp.State{vrrp.Master.String(): vrrp.Master, vrrp.Backup.String(): vrrp.Backup,
		vrrp.Init.String(): vrrp.Init}
	for _, d := range w.machine.Details() {
		t := &tenancy{state: states[d.Status.State], since: d.Changed, subjects: []string{
			node.Notify{Kind: "INSTANCE", Name: d.Config.Name}.Subject(), node.Notify{Kind: "GROUP", Name: d.Group}.Subject()}}
		t.relieved, t.rescues = d.Relieved, d.Rescues
		if was := s.instances[d.Config.Name]; was != nil && was.since == t.since {
			t.arrived = was.arrived
		}
		now[d.Config.Name] = t
	}
	s.instances, s.outdated = now, false
	w.tellStandings()
}

func (w *worker) tellStandings() {
	s, all, arriving := &w.standings, stranded.Standings{}, map[*tenancy]bool{}
	for _, v := range s.site.VIPs {
		t := s.instances[v.Instance]
		if t == nil {
			continue
		}
		unfinished := !t.arrived && (w.install.Unannounced(v.Addr) || w.notifies(t))
		all[v.Addr] = stranded.StandingOf(t.state, clock.Instant()-t.since, unfinished).
			After(v, t.relieved, t.rescues)
		if all[v.Addr] == stranded.Arriving {
			arriving[t] = true
		}
	}
	for _, t := range s.instances {
		t.arrived = t.state == vrrp.Master && !arriving[t]
	}
	if s.told == nil || !maps.Equal(all, s.told) {
		s.told = all
		releaser.PublishStandings(*s.board, all)
	}
	if len(arriving) > 0 && !s.polling {
		s.polling = true
		time.AfterFunc(arrivalPoll, func() { w.loop.Do(func() { s.polling = false; w.tellStandings() }) })
	}
}

func (w *worker) notifies(t *tenancy) bool {
	return slices.ContainsFunc(t.subjects, w.notifiers.Scripts.Unfinished)
}
