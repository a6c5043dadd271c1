package directors

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/node/announce"
	"quorate/vrrp"
)

// Health is what one director says of itself at a moment, for Worse.
type Health struct {
	Director   string
	Time       time.Time // of its clock; zero: statuses carry no times
	Instances  []node.InstanceStatus
	Services   []node.ServiceStatus
	Counts     node.ServiceCounts
	Conditions []node.Condition
	Heard      []node.HeardRouter
	Trackers   []node.TrackerStatus
	Wrong      []string // further problems that have no key, and whose texts never change
	// Problems are those of status that no other field shows, with their texts.
	Problems map[problem.Key]string
	BGP      *announce.Status
}

// Pending is how many changed health checks and scripts have no result yet. A route that is still starting
// counts too, because the director cannot take the traffic of the others before that.
func (h Health) Pending() int {
	n := h.Counts.Pending
	if slices.ContainsFunc(routes(h.BGP), func(r announce.RouteStatus) bool { return r.State == announce.Starting }) {
		n = max(n, 1)
	}
	for _, t := range h.Trackers {
		if t.Kind == "script" && (t.Health == vrrp.HealthUnknown.String() || t.Inherited) {
			n++
		}
	}
	return n
}

// failing are the scripts and processes that fail and cost priority: without a weight they are a
// fault, which is compared for itself.
func (h Health) failing() (out []string) {
	for _, t := range h.Trackers {
		costs := slices.ContainsFunc(h.Instances, func(in node.InstanceStatus) bool {
			return in.State != "FAULT" && slices.Contains(in.Failing, t.Name)
		})
		if costs && (t.Kind == "process" || t.Kind == "script" && t.Exit != 0) { // 0: init_fail waits for a success
			out = append(out, t.Kind+" "+t.Name)
		}
	}
	return out
}

// failingOnAll are those that fail on every director that elects. One that fails on some is how
// addresses are led to where a program runs.
func failingOnAll(all []Health) (out []string) {
	first := true
	for _, h := range all {
		switch failing := h.failing(); {
		case len(h.Instances) == 0:
		case first:
			out, first = failing, false
		default:
			out = slices.DeleteFunc(out, func(t string) bool { return !slices.Contains(failing, t) })
		}
	}
	return out
}

// whyFails returns one director's reason for an element of failingOnAll, in parentheses. Earlier releases
// report none.
func whyFails(all []Health, tracker string) string {
	for _, h := range all {
		for _, t := range h.Trackers {
			if t.Kind+" "+t.Name == tracker && t.Detail != "" {
				return " (" + h.Director + ": " + t.Detail + ")"
			}
		}
	}
	return ""
}

// Regression is something that is worse than before a push. Key stays the same while it lasts.
type Regression struct {
	Key  problem.Key
	Text string
}

func regression(code problem.Code, subject, which, format string, args ...any) Regression {
	return Regression{problem.Key{Code: code, Subject: subject, Case: which}, fmt.Sprintf(format, args...)}
}

// Worse returns the texts of [Regressions].
func Worse(was, is []Health, n int64) (out, unowned []string) {
	list, unowned := Regressions(was, is, n)
	for _, r := range list {
		out = append(out, r.Text)
	}
	return out, unowned
}

// Regressions lists what is worse than before generation n was pushed, each with the director that says
// so. What the push has added or removed was neither better nor worse before. Unowned are virtual
// addresses that had an owner, and have none as long as an election lasts.
func Regressions(was, is []Health, n int64) (out []Regression, unowned []string) {
	out, unowned = worseVIPs(was, is)
	out = append(out, worsePrimaries(was, is, n)...)
	before := failingOnAll(was)
	for _, t := range failingOnAll(is) {
		if !slices.Contains(before, t) && !failedOnAll(was, t) && !replacesFailure(was, is, t) {
			out = append(out, regression(problem.OwnerCheck, t, "", "%s fails on every director%s", t, whyFails(is, t)))
		}
	}
	for _, now := range is {
		i := slices.IndexFunc(was, func(h Health) bool { return h.Director == now.Director })
		if i < 0 {
			continue // it was away
		}
		for _, r := range was[i].worse(now, n) {
			r.Key.Director, r.Text = now.Director, now.Director+": "+r.Text
			out = append(out, r)
		}
		for _, r := range was[i].clashes(now, is) {
			if !slices.ContainsFunc(out, func(o Regression) bool { return o.Key == r.Key }) { // all hear the same
				out = append(out, r)
			}
		}
	}
	if endsOutage(was, is) {
		out = slices.DeleteFunc(out, Regression.costsOnlyRedundancy)
	}
	return out, unowned
}

// owners lists who has each virtual address. One that only a router outside of the cluster has is
// that of "".
func owners(all []Health) map[string][]string {
	out := map[string][]string{}
	for _, h := range all {
		for _, in := range h.Instances {
			for _, v := range in.VIPs {
				v = bare(v)
				who := h.Director
				if in.State != "MASTER" {
					if who = ""; !in.Master.IsValid() {
						out[v] = append(out[v], []string{}...)
						continue
					}
				}
				if !slices.Contains(out[v], who) {
					out[v] = append(out[v], who)
				}
			}
		}
	}
	for v, list := range out {
		if len(list) > 1 {
			out[v] = slices.DeleteFunc(list, func(who string) bool { return who == "" }) // they are heard
		}
	}
	return out
}

// bare is a virtual address without what may stand behind it.
func bare(vip string) string {
	vip, _, _ = strings.Cut(vip, " ")
	vip, _, _ = strings.Cut(vip, "/")
	return vip
}

func worseVIPs(was, is []Health) (out []Regression, unowned []string) {
	before, now := owners(was), owners(is)
	for _, v := range slices.Sorted(maps.Keys(now)) {
		list := now[v]
		// directors that do not hear each other were both owners before, perhaps of other addresses
		split := slices.ContainsFunc(slices.Collect(maps.Values(before)), func(old []string) bool {
			return !slices.ContainsFunc(list, func(who string) bool { return !slices.Contains(old, who) })
		})
		switch {
		case len(list) > 1 && !split:
			out = append(out, regression(problem.TwoOwners, v, "", "%s has %d owners: %s", v,
				len(list), strings.Join(list, " ")))
		case len(list) == 0 && len(before[v]) > 0:
			unowned = append(unowned, v)
		}
	}
	return out, unowned
}

// clashes names routers outside of the cluster that use a VRID which an instance has just got. Both
// may go on with their own addresses, but that is what nobody wants.
func (h Health) clashes(now Health, all []Health) (out []Regression) {
	for _, c := range now.Conditions {
		named := func(in node.InstanceStatus) bool { return in.Name == c.Subject }
		i := slices.IndexFunc(now.Instances, named)
		if c.Kind != node.EventVRRPConflict || c.Critical || i < 0 || // critical: see worse
			slices.ContainsFunc(h.Instances,
				func(in node.InstanceStatus) bool { return named(in) && in.VRID == now.Instances[i].VRID }) ||
			slices.ContainsFunc(all, func(o Health) bool {
				return slices.ContainsFunc(o.Instances,
					func(in node.InstanceStatus) bool { return in.Source.String() == c.Peer })
			}) {
			continue
		}
		out = append(out, regression(problem.Code(c.Kind), c.Subject, c.Peer, "%s: %s", c.Subject, c.Text))
	}
	return out
}

// worse compares two moments of one director.
func (h Health) worse(now Health, n int64) (out []Regression) {
	for _, in := range now.Instances {
		i := slices.IndexFunc(h.Instances, func(o node.InstanceStatus) bool { return o.Name == in.Name })
		// One that had not started yet, as on a director that has just joined, may have had the fault already.
		wasSound := i >= 0 && !broken(h.Instances[i]) && h.Instances[i].State != vrrp.Init.String()
		if broken(in) && wasSound && !h.explainsFault(now, in) {
			out = append(out, regression(problem.Fault, in.Name, "", "%s is in FAULT: %s", in.Name,
				cmp.Or(in.Detail, in.Reason)))
		}
	}
	for _, r := range routes(now.BGP) { // the service of a new VIP may be started only after the push
		if old := routeOf(h.BGP, r.VIP); r.State == announce.CheckFailed && old.State != "" && old.Script == "" &&
			!old.Unproven && !h.failed(r.Script) {
			out = append(out, regression(problem.RouteCheck, r.VIP.String(), "", "%v: it %s", r.VIP, r.Reason()))
		}
	}
	named := 0
	for _, v := range now.Services {
		i := slices.IndexFunc(h.Services, func(o node.ServiceStatus) bool { return o.Service == v.Service })
		old := node.ServiceStatus{}
		switch {
		case i >= 0:
			old = h.Services[i]
		case h.Counts.All <= len(h.Services): // none was left off: it has begun since
			continue
		}
		// servers that have never answered may go at any time, and the push is not to blame
		sure := i < 0 || slices.ContainsFunc(old.Servers,
			func(r node.RealServerStatus) bool { return r.Up && !r.Doubted })
		// failed servers may have filled the list, so that no healthy one has a row
		sure = sure || old.Up > 0 && !slices.ContainsFunc(old.Servers,
			func(r node.RealServerStatus) bool { return r.Up })
		if v.Lost && !old.Lost && v.Added != n && sure {
			out = append(out, regression(problem.NoServers, v.Service, "", "%s is below its service quorum of %d",
				v.Service, v.Quorum))
		}
		for _, r := range v.Servers {
			down := slices.ContainsFunc(old.Servers,
				func(o node.RealServerStatus) bool { return o.Server == r.Server && (!o.Up || o.Doubted) })
			if r.Up || r.Sorry || r.Added == n || down || !r.Since.IsZero() && r.Since.Before(h.Time) {
				continue
			}
			named++
			out = append(out, regression(problem.ServersDown, v.Service, r.Server, "real server %s of %s is down: %s",
				r.Server, v.Service, r.Detail))
		}
	}
	if more := now.Counts.Broken - named; more == 1 {
		out = append(out, regression(problem.ServersDown, "", "", "1 changed health check is failing"))
	} else if more > 1 {
		out = append(out, regression(problem.ServersDown, "", "", "%d changed health checks are failing", more))
	}
	for _, c := range now.Conditions {
		if c.Critical && problem.Lookup(problem.Code(c.Kind)).RollsBack() && !slices.ContainsFunc(h.Conditions,
			func(o node.Condition) bool { return o.Kind == c.Kind && o.Subject == c.Subject }) {
			out = append(out, regression(problem.Code(c.Kind), c.Subject, string(c.Case), "%s%s",
				strings.TrimPrefix(c.Subject+": ", ": "), c.Text))
		}
	}
	var added []Regression
	for key, text := range now.Problems {
		if _, had := h.Problems[key]; !had && problem.Lookup(key.Code).RollsBack() {
			added = append(added, Regression{key, text})
		}
	}
	slices.SortFunc(added, func(a, b Regression) int { return cmp.Compare(a.Key.Type(), b.Key.Type()) })
	out = append(out, added...)
	for _, text := range now.Wrong {
		if !slices.Contains(h.Wrong, text) {
			out = append(out, regression("", "", text, "%s", text))
		}
	}
	return out
}
