package keepalived

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/agentx"
)

// The parts of KEEPALIVED-MIB that are served. Values are those of keepalived 2.2.7 (measured).
var (
	MIBGlobal = agentx.OID{1, 3, 6, 1, 4, 1, 9586, 100, 5, 1}
	MIBVRRP   = agentx.OID{1, 3, 6, 1, 4, 1, 9586, 100, 5, 2}
	MIBCheck  = agentx.OID{1, 3, 6, 1, 4, 1, 9586, 100, 5, 3}
)

// table collects variables.
type table []agentx.Var

func (t *table) number(name agentx.OID, n int) {
	*t = append(*t, agentx.Var{Name: name, Type: agentx.Integer, Number: uint64(uint32(n))})
}

func (t *table) gauge(name agentx.OID, n uint64) {
	*t = append(*t, agentx.Var{Name: name, Type: agentx.Gauge32, Number: min(n, 1<<32-1)})
}

func (t *table) counter(name agentx.OID, n uint64) {
	*t = append(*t, agentx.Var{Name: name, Type: agentx.Counter64, Number: n})
}

// text leaves out what is empty, as keepalived does.
func (t *table) text(name agentx.OID, s string) {
	if s != "" {
		*t = append(*t, agentx.Var{Name: name, Type: agentx.String, Text: []byte(s)})
	}
}

func (t *table) address(kind, name agentx.OID, a netip.Addr) {
	if a = a.Unmap(); a.IsValid() {
		t.number(kind, yes(a.Is4()))
		*t = append(*t, agentx.Var{Name: name, Type: agentx.String, Text: a.AsSlice()})
	}
}

// yes is 1 for true and 2 for false, as most words of the MIB have it.
func yes(b bool) int {
	if b {
		return 1
	}
	return 2
}

func globalMIB(g *config.Global) (t table) {
	t.text(MIBGlobal.Under(1, 0), "quorate")
	t.text(MIBGlobal.Under(2, 0), routerID(g))
	t.number(MIBGlobal.Under(4, 0), yes(g.SNMP.Traps.V))
	return t
}

func routerID(g *config.Global) string {
	host, _ := os.Hostname()
	return cmp.Or(g.RouterID.V, host)
}

// VRRPVars are the global values, and the tables of sync groups, instances, addresses and of what
// instances track.
func VRRPVars(c *config.Config, list []node.Detail, tracked []node.TrackerStatus) []agentx.Var {
	t := globalMIB(&c.Global)
	group, member, instance, address := MIBVRRP.Under(1, 1), MIBVRRP.Under(2, 1), MIBVRRP.Under(3, 1),
		MIBVRRP.Under(6, 1)
	for k, g := range c.SyncGroups {
		row := func(column uint32) agentx.OID { return group.Under(column, uint32(k+1)) }
		t.text(row(2), g.Name)
		t.number(row(3), stateNumber(groupState(g.Name, list)))
		t.number(row(4), yes(g.SMTPAlert.V))
		t.number(row(5), yes(g.Notify != nil || g.NotifyMaster != nil || g.NotifyBackup != nil ||
			g.NotifyFault != nil))
		for n, m := range g.Members {
			t.text(member.Under(2, uint32(k+1), uint32(n+1)), m.V)
		}
	}
	for k, d := range list {
		row := func(column uint32) agentx.OID { return instance.Under(column, uint32(k+1)) }
		c, o := d.Config, dataOf(d, anyone)
		t.text(row(2), o.Name)
		t.gauge(row(3), uint64(o.VRID))
		t.number(row(4), o.State)
		t.number(row(5), max(stateNumber(c.State.V), 1))
		t.number(row(6), o.WantState)
		t.number(row(7), o.BasePriority)
		t.number(row(8), o.EffectivePriority)
		t.number(row(9), yes(len(d.Held) == len(c.VIPs)+len(c.ExcludedVIPs)))
		t.text(row(10), c.Interface.V)
		every := o.AdverInt
		if o.Version == 3 {
			every *= 100
		}
		t.gauge(row(12), uint64(every+0.5))
		t.number(row(13), yes(!o.NoPreempt))
		t.gauge(row(14), uint64(o.PreemptDelay))
		t.number(row(15), o.AuthType)
		t.text(row(18), d.Group)
		t.gauge(row(19), uint64(o.GARPDelay))
		t.number(row(20), yes(o.SMTPAlert))
		t.number(row(21), yes(o.Script+o.ScriptMaster+o.ScriptBackup+o.ScriptFault+o.ScriptStop != ""))
		for n, s := range []string{o.ScriptMaster, o.ScriptBackup, o.ScriptFault, o.ScriptStop, o.Script} {
			t.text(row(uint32(22+n)), s)
		}
		t.number(row(27), acceptOf(c))
		t.number(row(28), yes(o.PromoteSecondaries))
		t.number(row(30), o.Version)
		t.number(row(33), yes(o.NotifyDeleted))
		t.addresses(address, uint32(k+1), d)
	}
	t.trackers(c, tracked)
	agentx.Sort(t)
	return t
}

// acceptOf is a matter of version 3 alone.
func acceptOf(c *config.Instance) int {
	if c.Version.V != 3 {
		return 0
	}
	return yes(c.Accept.V)
}

func (t *table) addresses(address agentx.OID, instance uint32, d node.Detail) {
	for n, a := range d.Config.Addresses() {
		row := func(column uint32) agentx.OID { return address.Under(column, instance, uint32(n+1)) }
		t.address(row(2), row(3), a.Prefix.Addr())
		t.gauge(row(5), uint64(a.Prefix.Bits()))
		dev, _, _ := strings.Cut(d.Devs[n], "@")
		if i, err := net.InterfaceByName(dev); err == nil {
			t.number(row(7), i.Index)
		}
		t.text(row(8), dev)
		t.text(row(9), a.Label)
		t.number(row(10), yes(slices.ContainsFunc(d.Held,
			func(h config.Address) bool { return h.Prefix == a.Prefix })))
	}
}

// groupState is the state that the instances of a group have in common.
func groupState(name string, list []node.Detail) string {
	for _, d := range list {
		if d.Group == name {
			return d.Status.State
		}
	}
	return "INIT"
}

// VRRPTrap is the trap about a change of state, if the entry is one.
func VRRPTrap(c *config.Config, e node.Entry) agentx.Trap {
	var t table
	var trap agentx.OID
	state := stateNumber(e.To)
	if e.To == "INIT" { // only a stop leads there
		const shutdown = 5
		state = shutdown
	}
	switch {
	case e.From == "" || e.Event.Subject() != "vrrp":
		return agentx.Trap{}
	case e.Event == node.EventVRRPGroup:
		trap = MIBVRRP.Under(10, 0, 1)
		t.text(MIBVRRP.Under(1, 1, 2), e.Instance)
		t.number(MIBVRRP.Under(1, 1, 3), state)
	default:
		trap = MIBVRRP.Under(10, 0, 2)
		t.text(MIBVRRP.Under(3, 1, 2), e.Instance)
		t.number(MIBVRRP.Under(3, 1, 4), state)
		initial := 1
		for _, i := range c.Instances {
			if i.Name == e.Instance {
				initial = max(stateNumber(i.State.V), 1)
			}
		}
		t.number(MIBVRRP.Under(3, 1, 5), initial)
	}
	t.text(MIBGlobal.Under(2, 0), routerID(&c.Global))
	return agentx.Trap{Name: trap, Vars: t}
}
