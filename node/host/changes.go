package host

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"quorate/node"
	"quorate/node/host/rtnetlink"
	"quorate/node/netstate"
)

// index of an interface; 0 if there is none.
func (e *elector) index(name string) int {
	if n := e.iface(name).news; n.Index != 0 {
		return n.Index
	}
	if i, err := net.InterfaceByName(name); err == nil {
		return i.Index
	}
	return 0
}

// lastIndex is that of the interface which had the name last, if it is still there under another
// one; else 0.
func (e *elector) lastIndex(name string) int {
	was := e.iface(name).lastIndex
	if was == 0 {
		return 0
	}
	if i, err := net.InterfaceByIndex(was); err != nil || i.Name == name {
		return 0
	}
	return was
}

// change queues one thing to be added or removed.
func (e *elector) change(op *netstate.Op) {
	index := 0
	if op.Kind() != netstate.Address {
		e.watchPaths()
	} else if index = e.index(op.Dev); index == 0 && op.Remove {
		index = e.lastIndex(op.Dev) // renamed: the address is still there, and answered for
	}
	e.install.Change(rtnetlink.Change{Op: op, Index: index})
}

// changed tells the machine what became of a change, where that is not what it takes for granted.
func (e *elector) changed(r rtnetlink.ChangeResult) {
	e.Trouble(r.Op.Thing.String(), r.Err)
	switch {
	case r.Err != nil:
		e.step(node.ChangeFailed{Change: node.Change{Op: r.Op}})
	case r.Missing:
		e.step(node.Missing{Change: node.Change{Op: r.Op}})
	}
}

// pathsChanged has the machine make sure of routes and rules, if there are any.
func (e *elector) pathsChanged() {
	if e.paths != nil {
		e.step(node.PathsChanged{})
	}
}

// watchPaths begins to listen for routes and rules that disappear, when there are any to care for.
func (e *elector) watchPaths() {
	if e.paths != nil {
		return
	}
	e.paths = rtnetlink.NewPathWatch(e.post)
	go e.paths.Run(e.bg)
}

func (e *elector) announce(a node.SendARP) {
	if at, ok := e.location(a.Interface, a.Addr); ok {
		e.install.Announce(at)
	}
}

func (e *elector) seek(a node.AskSegment) {
	if at, ok := e.location(a.Interface, a.Addr); ok {
		e.install.Seek(at)
	}
}

// location is false of lo and tunnels: nobody there asks.
func (e *elector) location(dev string, a netip.Addr) (at rtnetlink.Location, ok bool) {
	i := e.iface(dev)
	return rtnetlink.Location{Key: rtnetlink.HostAddress{Dev: dev, Addr: a}, Segment: e.segment(dev),
		Index: i.news.Index, Mac: i.news.Link.MAC}, i.news.Index != 0 && i.news.Link.MAC != [6]byte{}
}

// every second: tries again what failed, but for the changes that the machine keeps an eye on.
func (e *elector) every() {
	if e.wall.moved() {
		e.step(e.wall.news())
	}
	select {
	case e.lookForOthers <- struct{}{}:
	default:
	}
	e.install.CheckFirewall()
	e.fence.settle(e)
	e.wantLeases()
	e.sync.check()
	e.checkSettings()
	if len(e.vmacBad) > 0 {
		e.install.VMACs(e.vmacs)
	}
	for _, name := range slices.Sorted(maps.Keys(e.ifaces)) {
		e.open(e.ifaces[name])
	}
	e.after()
}
