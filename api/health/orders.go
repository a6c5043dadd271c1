package health

import (
	"fmt"
	"net"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
)

// mergeOrders shows what operators have ordered about virtual addresses.
func (s *Status) mergeOrders(reports []Report) {
	var orders []node.VIPOrder
	for _, r := range reports {
		if r.Status != nil && (orders == nil || r.Member.Name == s.From) {
			orders = r.Status.Orders
		}
	}
	orders = slices.DeleteFunc(slices.Clone(orders), func(o node.VIPOrder) bool {
		return o.Local || slices.ContainsFunc(reports, func(r Report) bool {
			return r.Status != nil && r.Status.Local != nil && r.Status.Local.Undrain != nil &&
				r.Member.Name == o.Node && o.Drains()
		})
	})
	for _, o := range orders {
		until := ""
		if !o.Until.IsZero() {
			until = ", until " + api.Day(o.Until)
		}
		for k := range s.Nodes {
			if n := &s.Nodes[k]; o.Drains() && n.Name == o.Node {
				n.Drained = &o
				undrain, text := s.undrain(n.Name)
				s.note(Healthy, problem.Drained, n.Name, n.Name+": "+o.String()+", since "+api.Day(o.Time)+until,
					"to end the drain: "+text).of(n.Name, problem.Drain).fix(undrain.On, undrain.Command...)
			}
		}
		if o.Drains() && !slices.ContainsFunc(reports, func(r Report) bool { return r.Member.Name == o.Node }) {
			s.note(Healthy, problem.Drained, o.Node, o.Node+": "+o.String()+", since "+api.Day(o.Time)+until+
				". "+o.Node+" is not a cluster member yet; the drain takes effect when it joins",
				"to clear the drain: clusterctl undrain "+shellescape.Quote(o.Node)).fix("", "clusterctl", "undrain", o.Node)
		}
		told := false
		for k := range s.VIPs {
			if l := &s.VIPs[k]; !o.Drains() && l.Owner == o.Node && s.orders(o, l.Instance) {
				l.Moved = &o
				if !told && o.Kind() == node.OverrideHealing {
					s.noteHealing(o, l.Instance)
				} else if !told {
					s.note(Healthy, problem.ManualFailover, l.Instance, l.Instance+": "+o.String()+", since "+api.Day(o.Time)+until,
						"to clear the override: clusterctl failover --undo "+shellescape.Quote(l.Instance)).
						of(o.Node, problem.Failover).fix("", "clusterctl", "failover", "--undo", l.Instance)
				}
				told = true
			}
		}
	}
}

// orders says whether a director owns an instance by that order.
func (s *Status) orders(o node.VIPOrder, instance string) bool {
	for _, n := range s.Nodes {
		for _, i := range n.Instances {
			if n.Name == o.Node && i.Name == instance && i.Order != nil && i.Order.Same(o) {
				return true
			}
		}
	}
	return false
}

// mergeLocal adds what only a director itself knows of its overrides.
func (s *Status) mergeLocal(n *NodeLine, r Report, reports []Report) {
	n.Local = r.Status.Local
	at := slices.IndexFunc(r.Status.Orders, func(o node.VIPOrder) bool { return o.Local })
	if at < 0 {
		return
	}
	o := r.Status.Orders[at]
	if n.Drained = &o; !o.Dropped {
		return
	}
	effect, name := "takes a VIP only if no other director does", n.Name
	if o.Barred {
		effect = "cannot own a VIP as long as " + o.By + " is running"
	}
	for _, other := range reports {
		if n.Name == s.From && other.JoinAs != "" {
			name = other.JoinAs
		}
	}
	s.Problems = slices.Insert(s.Problems, 0, Problem{Verdict: Degraded, Code: problem.Dropped, Subject: n.Name,
		Director: n.Name,
		Text:     fmt.Sprintf("%[1]s must rejoin: it was %[2]s. Until it rejoins, %[1]s %[3]s", n.Name, o, effect),
		Todo:     api.JoinAnew(r.Member, o.By, name)})
}

// barredBy returns the member whose recovery keeps the asked director from holding VIPs, or "".
func (s *Status) barredBy() string {
	for _, n := range s.Nodes {
		if n.Name == s.From && n.Drained != nil && n.Drained.Barred {
			return n.Drained.By
		}
	}
	return ""
}

// localConfigOn returns a director other than except that runs a local configuration, or "".
func (s *Status) localConfigOn(except string) string {
	for _, n := range s.Nodes {
		if n.Local != nil && n.Local.Config != nil && n.Name != except {
			return n.Name
		}
	}
	return ""
}

// readyCommand returns the command that ends the override of a real server on a director, as text too.
func (s *Status) readyCommand(director, server string) ([]Remedy, string) {
	command := []string{"clusterctl", "rs", "ready", server}
	host, _, _ := net.SplitHostPort(server)
	for _, n := range s.Nodes {
		if n.Name == director && n.Local != nil && slices.ContainsFunc(n.Local.Servers,
			func(o node.ServerOrder) bool { return o.Server == server || o.Server == host }) {
			command = append(command, "--local")
			return []Remedy{{On: director, Command: command}}, shellescape.QuoteCommand(command) + " (on " + director + ")"
		}
	}
	return []Remedy{{Command: command}}, shellescape.QuoteCommand(command)
}

// undrain returns the remedy that ends a director's drain, and its text. Without quorum, only a local change can.
func (s *Status) undrain(name string) (r Remedy, text string) {
	if s.Quorum {
		r.Command = []string{"clusterctl", "undrain", name}
		return r, shellescape.QuoteCommand(r.Command)
	}
	r = Remedy{On: name, Command: []string{"clusterctl", "undrain", "--local", name}}
	return r, "on " + name + ": " + shellescape.QuoteCommand(r.Command)
}
