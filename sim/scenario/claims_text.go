package scenario

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// describer is a claim that Explain can put into a sentence.
type describer interface{ sentence() string }

func (o Owner) sentence() string {
	vip := "The VIP" + maybeAddr(" ", o.VIP)
	if o.Count >= 0 {
		owners := cmp.Or(map[int]string{0: "no owner", 1: "one owner"}[o.Count], fmt.Sprint(o.Count, " owners"))
		return vip + " must have " + owners + deadline(o.Within) + "."
	}
	return vip + " must be owned by " + o.choices() + deadline(o.Within) + "."
}

func (o Owner) choices() string {
	var list []string
	for _, set := range o.Sets {
		list = append(list, Owners(set))
	}
	return strings.Join(list, " or ")
}

func (v Via) sentence() string {
	what, want := "The next hops", v.choices()
	if v.Count >= 0 {
		what, want = "The number of next hops", fmt.Sprint(v.Count)
	}
	if v.Unchanged {
		want += " (unchanged since the last fault)"
	}
	return what + " for the VIP" + maybeAddr(" ", v.VIP) + " must be " + want + deadline(v.Within) + "."
}

func (c Client) sentence() string {
	var parts []string
	if len(c.Outage) > 0 {
		parts = append(parts, "the longest outage must be "+limits(c.Outage))
	}
	if len(c.Lost) > 0 {
		parts = append(parts, "the number of lost connections must be "+limits(c.Lost))
	}
	if len(c.Served) > 0 {
		parts = append(parts, "the last answer must come from "+strings.Join(c.Served, " or "))
	}
	return "For " + c.Name + maybeAddr(" and VIP ", c.VIP) + ", " + strings.Join(parts, ", and ") + "."
}

func (c Connections) sentence() string {
	return "The number of lost long-lived connections" + maybeAddr(" to ", c.VIP) + " must be " + limits(c.Lost) + "."
}

func (w Weight) sentence() string {
	state := "have weight " + w.Text()
	if w.Weight < 0 {
		state = "be removed from IPVS"
	}
	return "The real server " + w.Server + maybeAddr(" of ", w.VIP) + " must " + state + maybe(" on ", w.Node) +
		deadline(w.Within) + "."
}

func (e Event) sentence() string {
	what := e.Event + " events"
	if e.Notify != "" {
		what = e.Notify + " notifications"
	}
	return "The number of " + what + maybe(" with reason ", e.Reason) + maybe(" on ", e.Node) + " must be " +
		limits(e.Counts) + maybe(", with the first", deadline(e.Within)) + "."
}

func (r Rejected) sentence() string {
	return "The number of adverts that " + r.Node + " has rejected with reason " + r.Reason + " must be " +
		limits(r.Counts) + "."
}

func (a Adverts) sentence() string {
	return "The longest gap between adverts from " + a.Host + " must be " + limits(a.Gap) + "."
}

func (g Generation) sentence() string {
	return fmt.Sprintf("%s must run generation %d.", cmp.Or(g.Node, "Every running director"), g.Number)
}

// limits describes bounds. Without bounds, a count must be at least 1, as in [Broken].
func limits(list []Bound) string {
	var words []string
	for _, b := range list {
		words = append(words, relation(b.Op)+b.Text)
	}
	return cmp.Or(strings.Join(words, " and "), "at least 1")
}

func deadline(within time.Duration) string {
	if within <= 0 {
		return ""
	}
	return fmt.Sprintf(" within %v of the last fault", within)
}

func maybeAddr(prefix string, a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return prefix + a.String()
}
