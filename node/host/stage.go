package host

import (
	"slices"

	"quorate/config"
	"quorate/node"
)

// staged is a configuration to accept adverts of, not to run.
type staged struct {
	cfg  *config.Config
	hash string // of its generation
}

// stage reads a staged generation; 0 ends what was staged. It may fail without harm: members then
// refuse each other's adverts for as long as they run different address lists.
func (w *worker) stage(n int64) {
	w.ahead.Store(nil)
	if n == 0 {
		w.post(staged{})
		return
	}
	g, err := w.gens.Staged().Load(n)
	if err != nil {
		w.log.Warn("cannot load the staged generation", "generation", n, "error", err)
		return
	}
	cfg, err := w.parse(g)
	if err != nil {
		w.log.Warn("cannot load the staged generation", "generation", n, "error", err)
		return
	}
	s := staged{cfg, g.Hash}
	w.ahead.Store(&s)
	w.post(s)
}

// read returns a generation to run. Usually it was staged a moment before, and is not read twice.
func (w *worker) read(n int64) (*config.Config, error) {
	if s := w.ahead.Swap(nil); s != nil {
		if g, err := w.gens.Head(n); err == nil && g.Hash == s.hash && g.MadeFor(w.gens.Self) {
			return s.cfg, nil
		}
	}
	g, err := w.gens.Load(n)
	if err != nil {
		return nil, err
	}
	return w.parse(g)
}

// formerOf reads the generations that other members have said to run, and this director no more. It
// may fail like stage.
func (w *worker) formerOf(others []node.Neighbour) (list []node.Former) {
	if w.gens == nil {
		return nil
	}
	active, err := w.gens.ActiveNumber()
	if err != nil {
		return nil
	}
	for _, o := range others {
		if o.Generation == 0 || o.Generation >= active || slices.ContainsFunc(list,
			func(f node.Former) bool { return f.Generation == o.Generation }) {
			continue
		}
		g, err := w.gens.Load(o.Generation)
		cfg := (*config.Config)(nil)
		if err == nil {
			cfg, err = w.parse(g)
		}
		if err != nil {
			w.log.Warn("split brain is possible: another member runs a generation that this director cannot "+
				"load; if its VRRP settings differ, this director may reject that member's adverts",
				"member", o.Name, "generation", o.Generation, "error", err)
			continue
		}
		list = append(list, node.Former{Generation: o.Generation, Config: cfg})
	}
	return list
}

func (s staged) event() node.Event { return node.Stage{Config: s.cfg} }
