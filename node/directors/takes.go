package directors

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/forecast"
	"quorate/node"
)

// Coming is what a director is about to take from a living owner of lower priority, and was not
// before: its preempt_delay is not over yet.
func Coming(was, is []Health) []Move {
	before := outranked(was)
	return slices.DeleteFunc(outranked(is), func(m Move) bool {
		return slices.ContainsFunc(before,
			func(o Move) bool { return o.Instance == m.Instance && o.To == m.To })
	})
}

func outranked(all []Health) (out []Move) {
	for _, h := range all {
		for _, in := range h.Instances {
			if forecast.Preempts(h.status(), ownerOf(all, in), in.Name) == forecast.None {
				out = append(out, Move{Instance: in.Name, To: h.Director})
			}
		}
	}
	return out
}

func (h Health) status() forecast.Director {
	return forecast.Director{Name: h.Director, Instances: h.Instances, Trackers: h.Trackers}
}

// ownerOf returns the director whose adverts a backup follows, or a zero Director.
func ownerOf(all []Health, backup node.InstanceStatus) forecast.Director {
	for _, h := range all {
		in := h.status().Instance(backup.Name)
		if in != nil && in.State == "MASTER" && backup.Master.IsValid() && in.Source == backup.Master {
			return h.status()
		}
	}
	return forecast.Director{}
}

// Takes names an address that a director gets with a new configuration although another one has it
// now: it owns the instance to which that is moved. The other, from, must give it up first. It
// cannot if from is "", which is a router that is only heard.
func Takes(all []Health, director string, is *config.Config) (addr, from string, takes bool) {
	have := owners(all)
	for _, a := range gets(all, director, is) {
		list := have[a]
		if slices.Equal(list, []string{""}) && masterAnswers(all, a) {
			list = nil
		}
		if len(list) == 0 && heard(all, a) {
			return a, "", true
		}
		if len(list) > 0 && !slices.Contains(list, director) && (!takes || list[0] == "") {
			addr, from, takes = a, list[0], true
		}
	}
	return addr, from, takes
}

// masterAnswers reports whether every backup that has an address in its configuration follows a master
// among all. If that master does not hold the address, it runs another configuration and nobody holds it.
func masterAnswers(all []Health, addr string) bool {
	type router struct {
		source netip.Addr
		vrid   int
	}
	masters, followed := map[router]bool{}, []router{}
	for _, h := range all {
		for _, in := range h.Instances {
			if in.State == "MASTER" {
				masters[router{in.Source, in.VRID}] = true
			} else if in.Master.IsValid() && slices.ContainsFunc(in.VIPs, func(v string) bool { return bare(v) == addr }) {
				followed = append(followed, router{in.Master, in.VRID})
			}
		}
	}
	return !slices.ContainsFunc(followed, func(r router) bool { return !masters[r] })
}

// gets lists what the owned instances of a director have with a new configuration, and those that
// nobody runs yet: it may become their owner, since it hears no other.
func gets(all []Health, director string, is *config.Config) (out []string) {
	if is == nil {
		return nil
	}
	were := make([][]*config.Instance, len(all))
	for k, h := range all {
		were[k] = h.blocks()
	}
	for _, i := range is.Instances {
		known, owned := false, false
		for k, h := range all {
			at := node.Continuation(i, is.Instances, were[k])
			for n, in := range h.Instances {
				same := in.Name == i.Name || n == at
				known = known || same || in.Interface == i.Interface.V && in.VRID == i.VRID.V
				owned = owned || same && h.Director == director && in.State == "MASTER"
			}
		}
		if owned || !known {
			for _, a := range slices.Concat(i.VIPs, i.ExcludedVIPs) {
				out = append(out, a.Prefix.Addr().String())
			}
		}
	}
	return out
}

// blocks are the instances of a director as they may stand in its configuration.
func (h Health) blocks() (list []*config.Instance) {
	for _, in := range h.Instances {
		c := &config.Instance{Name: in.Name}
		c.Interface.V = in.Interface
		for _, v := range in.VIPs {
			if a, err := netip.ParseAddr(bare(v)); err == nil && !slices.Contains(in.Excluded, v) {
				c.VIPs = append(c.VIPs, config.Address{Prefix: netip.PrefixFrom(a, a.BitLen())})
			}
		}
		list = append(list, c)
	}
	return list
}

// heard reports whether a router that does not answer says that it has an address.
func heard(all []Health, addr string) bool {
	answers := map[netip.Addr]bool{}
	for _, h := range all {
		for _, in := range h.Instances {
			answers[in.Source] = true
		}
	}
	for _, h := range all {
		for _, r := range h.Heard {
			if !answers[r.Address] && h.Time.Sub(r.Last) < 4*max(r.Interval, time.Second) &&
				slices.Contains(r.VIPs, addr) {
				return true
			}
		}
	}
	return false
}
