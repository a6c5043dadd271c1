package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/api/why"
	"quorate/node"
)

// Address is a row of virtual addresses that have one owner: those of an instance.
type Address struct {
	VIPs     []string
	More     int // addresses, besides VIPs
	Instance string
	VRID     int
	Owners   []Name // one if all is well
	Owner    string // in words, when no director of the cluster says that it is the owner
	Trouble  bool   // nobody has it, or two have
	Lane     []Span
	Moved    string // the last move: "d1 → d2 at 13:41"; empty: none is remembered
	Why      string
	Gap      time.Duration // for so long nobody answered then, at most
	Next     []string      // who would take over, in order
	Ordered  string        // by an operator, and why
	Since    time.Time
}

// vipsShown is how many addresses of an instance a row names.
const vipsShown = 3

// addresses has a row for each instance. Of many those are shown that somebody should look at, and
// then those that moved last.
func (p *Page) addresses(in Input, all names) {
	s := in.Status
	at := map[string]int{}
	for _, v := range s.VIPs {
		if in.Match != "" && !strings.Contains(v.VIP+" "+v.Instance, in.Match) {
			continue
		}
		key := v.Instance + "|" + strings.Join(v.Owners, " ")
		if k, again := at[key]; again {
			a := &p.Addresses[k]
			if len(a.VIPs) < vipsShown {
				a.VIPs = append(a.VIPs, v.VIP)
			} else {
				a.More++
			}
			continue
		}
		at[key] = len(p.Addresses)
		p.Addresses = append(p.Addresses, newAddress(v, all))
	}
	slices.SortStableFunc(p.Addresses, func(a, b Address) int {
		return cmp.Or(api.CompareBool(b.Trouble, a.Trouble), api.CompareBool(b.movedBy(s.Time), a.movedBy(s.Time)))
	})
	if n := len(p.Addresses) - MaxAddresses; n > 0 {
		for _, a := range p.Addresses[MaxAddresses:] {
			p.MoreAddresses += len(a.VIPs) + a.More
		}
		p.Addresses = p.Addresses[:MaxAddresses]
	}
	for k := range p.Addresses {
		a := &p.Addresses[k]
		var owners []string
		for _, o := range a.Owners {
			owners = append(owners, o.Name)
		}
		a.Lane = lane(in.Events, a.Instance, owners, s.Time.Add(-p.Zoom), s.Time, all)
		a.tell(in.Events, s.Time)
	}
}

// movedBy says whether it moved within the Hour.
func (a Address) movedBy(now time.Time) bool { return now.Sub(a.Since) < Hour }

func newAddress(v health.VIPLine, all names) Address {
	a := Address{Instance: v.Instance, VRID: v.VRID, Since: v.Since}
	if v.VIP != "" {
		a.VIPs = []string{v.VIP}
	}
	for _, o := range v.Owners {
		a.Owners = append(a.Owners, all.name(o))
	}
	switch {
	case len(v.Owners) > 0:
		a.Trouble = len(v.Owners) > 1
	case v.Beside != "":
		a.Owner = v.Beside
	case v.Owner != "":
		a.Owners, a.Owner = []Name{all.name(v.Owner)}, "heard"
	case v.Peer:
		a.Owner = "peer " + v.Heard
	case v.Heard != "":
		a.Owner = v.Heard + ", heard"
	case v.Unseen:
		a.Owner = "unknown"
	default:
		a.Owner, a.Trouble = "nobody", true
	}
	for _, c := range v.Next {
		name := c.Node
		if c.Standby {
			name += " (standby)"
		} else if c.State != "BACKUP" || c.Unfit != "" {
			name += " (" + cmp.Or(string(c.Unfit), strings.ToLower(c.State)) + ")"
		}
		a.Next = append(a.Next, name)
	}
	if v.Moved != nil {
		a.Ordered = v.Moved.String()
	}
	return a
}

// tell says why it moved last, from the journals of all directors.
func (a *Address) tell(ev *api.Events, now time.Time) {
	if !a.Since.IsZero() && len(a.Owners) > 0 {
		a.Moved = "unchanged for " + api.Ago(now.Sub(a.Since))
	}
	if ev == nil {
		return
	}
	s, err := why.Explain(ev, a.Instance, 0)
	if err != nil {
		return
	}
	t := s.Transition
	at := "at " + t.Time.UTC().Format("15:04")
	if now.Sub(t.Time) >= 12*time.Hour {
		at = api.Ago(now.Sub(t.Time)) + " ago"
	}
	switch {
	case t.To == "MASTER" && s.From != "" && s.From != t.Node:
		a.Moved = fmt.Sprintf("%s → %s %s", s.From, t.Node, at)
	case t.To == "MASTER" && s.From == t.Node:
		a.Moved = fmt.Sprintf("back on %s %s", t.Node, at)
	case t.To == "MASTER":
		a.Moved = fmt.Sprintf("%s %s", t.Node, at)
	case s.DuringStall():
		a.Moved = fmt.Sprintf("%[1]s took over while %[3]s was stalled; moved "+
			"back at %[2]s", t.Node, t.Time.UTC().Format("15:04"), s.Stayed)
	case s.Stayed != "":
		a.Moved = fmt.Sprintf("stayed with %s; %s was also MASTER until %s", s.Stayed, t.Node,
			t.Time.UTC().Format("15:04"))
	default:
		a.Moved = fmt.Sprintf("released by %s %s", t.Node, at)
	}
	a.Why = s.Because
	if len(a.Owners) < 2 {
		a.Gap = gap(ev, t)
	}
}

// gap is for how long nobody answered around a takeover. What the owner before says of its end is
// exact; else the new one knows when it last gave a sign of life.
func gap(ev *api.Events, t node.Entry) time.Duration {
	if t.To != "MASTER" {
		return 0
	}
	for _, e := range ev.Entries {
		if e.Instance == t.Instance && e.From == "MASTER" && e.Node != t.Node &&
			e.Time.Sub(t.Time).Abs() < 5*time.Second {
			return max(0, t.Time.Sub(e.Time))
		}
	}
	return t.Gap
}
