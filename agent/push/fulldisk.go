package push

import (
	"errors"
	"slices"

	"quorate/config"
)

// errFull is what a push says of a director whose disk does not take it. It goes past that one as past
// a director that is down, unless that one owns addresses: it would go on serving what is no longer
// wanted, and what is new would have no owner.
var errFull = errors.New("cannot save the configuration; will apply the push when its disk has free space")

func isFull(d config.Diagnostic) bool { return d.Code == CannotSave }

// full says whether the director could not save the configuration.
func (o opinion) full() bool {
	return o.result != nil && slices.ContainsFunc(o.result.Diagnostics, isFull)
}

func (p *push) isFull(name string) bool {
	return slices.ContainsFunc(p.opinions, func(o opinion) bool { return o.name == name && o.full() })
}

// pastFull decides whether such directors refuse the push. others: there are some that can run it.
func (p *push) pastFull(others bool) {
	for _, o := range p.opinions {
		if !o.full() {
			continue
		}
		for i := range o.result.Diagnostics {
			switch d := &o.result.Diagnostics[i]; {
			case !isFull(*d):
			case !others:
				d.Severity = config.Error
			case p.req.Force:
				d.Severity = config.Warning
			}
		}
	}
}
