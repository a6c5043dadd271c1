package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/problem"
)

// Input is what is known of a cluster. All but Status may be missing.
type Input struct {
	Status      *health.Status
	Events      *api.Events   // from longer ago than Hour, for the reasons of older moves
	Services    *api.Services // with what passes through the kernels
	Sync        *api.Sync
	Generations []api.GenerationInfo // the newest first
	Match       string               // only addresses and services that contain this
	Zoom        time.Duration        // how far back the lanes reach; 0 means Hour
}

// Hour is how far back the lanes of addresses reach.
const Hour = time.Hour

// Bounds of a page. What is well is counted instead of listed.
const (
	MaxAddresses   = 30
	MaxServices    = 30
	MaxServers     = 12
	MaxGenerations = 6
	MaxEvents      = 25
	Colours        = 8 // directors have one each, then they repeat
)

// Page is what one screen shows.
type Page struct {
	Cluster string
	Verdict health.Verdict
	Summary string // a sentence
	From    string // the director that has answered
	Time    time.Time
	Quorum  bool
	// Standalone means that the director belongs to no cluster.
	Standalone bool
	Ready      int
	Zoom       time.Duration // see Input; never 0

	Todos         []Todo
	Remarks       []Todo // nothing is wrong
	Trial         bool   // the active generation may be taken back yet
	Addresses     []Address
	MoreAddresses int // omitted because the list is too long
	Routes        []Route
	MoreRoutes    int
	Neighbors     []Neighbor
	Services      []Service
	MoreServices  int // are well
	Directors     []Director
	Generations   []Generation
	Events        []Event
}

// Name is a director, and which of the Colours is its own everywhere.
type Name struct {
	Name   string
	Colour int
}

// names gives each director its colour, by the place in the list of all.
type names []health.NodeLine

func (all names) name(s string) Name {
	k := slices.IndexFunc(all, func(n health.NodeLine) bool { return n.Name == s })
	if k < 0 { // a stranger, or one that was removed
		return Name{s, Colours}
	}
	return Name{s, k % Colours}
}

// Director is one member.
type Director struct {
	Name
	State       string // ready, impaired or unreachable
	Error       string
	Here        bool // it has answered
	Addresses   []string
	More        int // addresses
	Backup      int // of so many instances
	Faults      int
	Standbys    int // instances that wait for this host's role to change
	Connections string
	Generation  int64
	Runs        string // what it runs instead of a generation, if anything
	Behind      bool   // the cluster has a newer one
	Role        string
	Late        time.Duration
	Drained     string // by whom and why; empty: it takes part
	Finishing   string // the connections that it has after a move, if any
	Witness     bool
}

// Generation is one that was pushed.
type Generation struct {
	api.GenerationInfo
	When string
}

// New makes the page.
func New(in Input) *Page {
	s := in.Status
	all := names(s.Nodes)
	p := &Page{Cluster: s.Cluster, Verdict: s.Verdict, From: s.From, Time: s.Time, Quorum: s.Quorum,
		Zoom: cmp.Or(in.Zoom, Hour), Standalone: s.Standalone != ""}
	for _, x := range health.Grouped(s.Problems) {
		t := newTodo(x)
		if n := len(p.Todos); x.ExplainedBy != "" && n > 0 {
			p.Todos[n-1].Consequences = append(p.Todos[n-1].Consequences, x.Text)
			continue
		}
		p.Trial = p.Trial || s.IsTrial(x)
		if x.Verdict == health.Healthy && !s.IsTrial(x) {
			p.Remarks = append(p.Remarks, t)
		} else {
			p.Todos = append(p.Todos, t)
		}
	}
	p.addresses(in, all)
	p.routes(in, all)
	p.services(in, all)
	p.directors(in, all)
	p.Summary = p.summary(s)
	for _, g := range in.Generations[:min(len(in.Generations), MaxGenerations)] {
		p.Generations = append(p.Generations, Generation{g, api.Ago(s.Time.Sub(g.Time))})
	}
	p.events(in, all)
	return p
}

// summary is the verdict in a sentence: what clients notice comes first.
func (p *Page) summary(s *health.Status) string {
	if s.Removed {
		return s.From + " was removed from the cluster"
	}
	if len(s.Nodes) == 1 && s.Nodes[0].State == "clone" {
		return "this host is a clone of " + s.From
	}
	two, none, unseen := 0, 0, 0
	for _, v := range s.VIPs {
		switch {
		case len(v.Owners) > 1:
			two++
		case v.Unseen:
			unseen++
		case len(v.Owners) == 0 && v.Owner == "" && v.Heard == "" && v.Beside == "":
			none++
		}
	}
	var say []string
	add := func(n int, one, many string) {
		if n == 1 {
			say = append(say, one)
		} else if n > 1 {
			say = append(say, fmt.Sprintf(many, n))
		}
	}
	add(two, "a VIP has two owners", "%d VIPs have two owners")
	add(none, "a VIP has no owner", "%d VIPs have no owner")
	add(unseen, "the owner of a VIP is unknown", "the owners of %d VIPs are unknown")
	add(unrouted(s), "a VIP has no route", "%d VIPs have no route")
	if len(say) == 0 && len(s.VIPs)+len(s.Routes) > 0 {
		served := "every VIP is served"
		if s.Verdict == health.Critical { // clients may reach somebody else, or no server
			served = "every VIP has an owner"
			if len(s.Routes) > 0 {
				served += " or a route"
			}
		}
		say = append(say, served)
	}
	add(s.Counts.Dead, "a service has no real server up", "%d services have no real server up")
	add(s.Counts.Partly, "a service has real servers down", "%d services have real servers down")
	away := 0
	for _, n := range s.Nodes {
		if n.State != "ready" {
			away++
		} else {
			p.Ready++
		}
	}
	add(away, "a director needs attention", "%d directors need attention")
	if p.Trial {
		say = append(say, "a push is in progress")
	}
	if !s.Quorum {
		say = append(say, "no cluster quorum: changes need --local")
	}
	if len(s.VIPs)+s.Counts.All == 0 && s.Generation == 0 {
		say = append(say, "no configuration has been pushed yet")
	}
	return strings.Join(say, "; ")
}

func (p *Page) directors(in Input, all names) {
	for _, n := range in.Status.Nodes {
		d := Director{Name: all.name(n.Name), State: n.State, Error: n.Error, Here: n.Name == in.Status.From,
			Backup: n.Backups, Faults: n.Faults, Standbys: n.Standbys,
			Generation: n.Generation, Role: n.Role, Witness: n.Witness,
			Behind: n.State != "unreachable" && !n.Witness && n.Generation < in.Status.Generation,
			Runs:   in.Status.Standalone}
		if n.Local != nil && n.Local.Config != nil {
			d.Runs = "a local configuration"
		}
		for _, v := range in.Status.VIPs {
			if slices.Contains(v.Owners, n.Name) || v.Owner == n.Name {
				d.Addresses = append(d.Addresses, v.VIP)
			}
		}
		for _, l := range in.Status.Routes {
			if r, _ := l.Of(n.Name); l.Instance == "" && r.Routed {
				d.Addresses = append(d.Addresses, l.VIP.String())
			}
		}
		const shown = 4
		if d.More = len(d.Addresses) - shown; d.More > 0 {
			d.Addresses = d.Addresses[:shown]
		}
		for _, w := range n.Workers {
			d.Late = max(d.Late, w.Late)
		}
		if n.Drained != nil {
			d.Drained = n.Drained.String()
		}
		d.Finishing = finishingOf(in.Status, n.Name)
		if in.Sync != nil && in.Status.Counts.All > 0 { // only IPVS connections are synced
			d.Connections = connections(*in.Sync, n.Name)
		}
		p.Directors = append(p.Directors, d)
	}
}

// finishingOf returns the remark of the status about a former owner, without the director's name.
func finishingOf(s *health.Status, name string) string {
	for _, p := range s.Problems {
		if p.Code == problem.Finishing && p.Director == name {
			return p.Detail
		}
	}
	return ""
}

// connections says whether a director could go on with the connections of all.
func connections(s api.Sync, name string) string {
	k := slices.IndexFunc(s.Nodes, func(n api.SyncNode) bool { return n.Node == name })
	if k < 0 {
		return ""
	}
	switch n := s.Nodes[k]; {
	case n.Off != "":
		return "not synced"
	case !n.Joined:
		return "cannot reach the other directors"
	case !n.Caught || n.Again:
		return "initial sync, " + Count(uint64(n.Conns)) + " so far"
	default:
		return Count(uint64(n.Conns)) + " synced"
	}
}

// Count is a number with its thousands apart.
func Count(n uint64) string {
	s := fmt.Sprint(n)
	for k := len(s) - 3; k > 0; k -= 3 {
		s = s[:k] + "," + s[k:]
	}
	return s
}
