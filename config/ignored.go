package config

import (
	"slices"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
)

// ignoredLine is a use of a keyword that quorate does not support.
type ignoredLine struct {
	feature *schema.Feature
	at      Pos
	keyword string
	hint    string
	// The last blocks of their kind that were opened:
	inst *Instance
	bfd  *BFD
}

// reportFeature reports a keyword that quorate does not support.
func (d *decoder) reportFeature(k *schema.Keyword, at Pos) {
	f := k.Feature
	if f == nil || f.Done {
		return
	}
	l := ignoredLine{f, at, k.Name, "meaning in keepalived: " + lowerFirst(k.Meaning), d.inst, nil}
	if len(d.cfg.BFDs) > 0 {
		l.bfd = lastOf(d.cfg.BFDs)
	}
	if f.Loss == schema.Unsafe { // that depends on the rest of the file
		d.facts.ignored = append(d.facts.ignored, l)
	} else {
		d.Add(l.warning())
	}
}

// need reports that kw uses an unsupported feature, whose loss is not Unsafe.
func (d *decoder) need(name string, at Pos, kw, hint string) {
	d.Add(ignoredLine{feature: schema.FeatureNamed(name), at: at, keyword: kw, hint: hint}.warning())
}

func (l ignoredLine) warning() Diagnostic {
	code, what := "no-effect-yet", " is accepted, but has no effect yet: "
	if l.feature.Never {
		code, what = "no-effect", " has no effect in quorate: "
	}
	return Diagnostic{Severity: Warning, Code: code, Pos: l.at, Keyword: l.keyword, Hint: l.hint,
		Message: l.keyword + what + l.feature.Why}
}

// checkIgnored reports the keywords whose loss can be unsafe, and the instances that lack an interface.
func (d *decoder) checkIgnored() {
	for _, l := range d.facts.ignored {
		w := l.warning()
		if l.isUnsafe(d) {
			w.Message += ". With this file, that can change an election or stop traffic"
			w.Hint, w.Keepalived = l.feature.Remedy, diag.Obeys
		}
		d.Add(w)
	}
	for _, i := range d.cfg.Instances {
		if !i.Interface.Set && len(i.UnicastPeers) > 0 {
			d.Add(Diagnostic{Severity: Warning, Code: "no-effect-yet", Pos: i.Pos, Keyword: "interface",
				Keepalived: diag.Obeys, // 2.4 does
				Hint:       `add "interface NAME" with the interface that leads to the peers`,
				Message: "vrrp_instance " + i.Name + " has no interface, so it cannot take part in an election: " +
					"quorate needs one for unicast too"})
		}
	}
}

// isUnsafe implements the When of the line's feature.
func (l ignoredLine) isUnsafe(d *decoder) bool {
	switch l.feature.Name {
	case "vrf": // otherwise keepalived ignores it too
		return !l.inst.Interface.Set
	case "native-ipv6":
		return l.inst.Family.V != 6
	case "link-polling":
		return len(d.cfg.Instances) > 0
	case "nft-ipvs":
		return l.keyword == "nftables_ipvs" && len(d.cfg.ServerGroups) > 0
	case "supplementary-groups":
		return len(d.cfg.Programs()) > 0 && slices.ContainsFunc(d.cfg.Settings, func(s Setting) bool {
			return s.Pos == l.at && (len(s.Values) == 0 || lex.HasField("on true yes", s.Values[0]))
		})
	case "bfd-consumer":
		return l.excludesTracker(d)
	}
	return true
}

// excludesTracker reports whether a "vrrp" or "checker" line keeps its session from a tracker that names it.
func (l ignoredLine) excludesTracker(d *decoder) bool {
	if l.bfd.ForVRRP && l.bfd.ForChecker {
		return false
	}
	var excluded []Track
	if l.bfd.ForVRRP {
		excluded = d.facts.bfdChecks
	} else {
		for _, i := range d.cfg.Instances {
			excluded = append(excluded, i.TrackBFDs...)
		}
		for _, g := range d.cfg.SyncGroups {
			excluded = append(excluded, g.TrackBFDs...)
		}
	}
	return slices.ContainsFunc(excluded, func(t Track) bool { return t.Name == l.bfd.Name })
}
