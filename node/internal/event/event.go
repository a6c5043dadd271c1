package event

import (
	"fmt"
	"net/netip"

	"quorate/config"
	"quorate/ipvs"
)

// Event is an input of Elector.Step or Services.Step.
type Event interface{ event() }

// Configure starts with, or changes to, a configuration. The machine keeps whatever did not change.
type Configure struct {
	Config     *config.Config
	Generation int64 // 0 when standalone
	// no configuration is available yet, so what a previous worker left in the kernel stays
	None bool
	// an administrator has asked for it with SIGHUP
	Reload bool
}

// String names the configuration in reports.
func (c Configure) String() string {
	if c.Generation == 0 {
		return "configuration"
	}
	return fmt.Sprintf("generation %d", c.Generation)
}

// Shutdown ends the machine: VIPs are released with priority 0, services removed.
type Shutdown struct{}

// Tick says only that time has passed.
type Tick struct{}

// Action is an output of Ready, to be carried out in order.
type Action interface{ action() }

// Shared names the other daemons on this host that run VRRP, or is empty. During a migration keepalived
// runs beside this daemon. Neither receives the other's adverts (IP_MULTICAST_LOOP is off), and its VIPs
// must be left in place. For Services it names the daemons that balance, and comes before Shutdown.
type Shared struct{ With string }

// KeepalivedRuns lists the instances in the configurations of the keepaliveds among those daemons. It comes
// before a Configure, and after a Shared.
type KeepalivedRuns struct{ Instances []*config.Instance }

// KeepalivedBalances has the IPVS table of a host on which a keepalived balances. It comes before each
// Configure, and when the keepaliveds change. It is empty after the last one has ended.
type KeepalivedBalances struct {
	Table      ipvs.Table
	Maintained []ipvs.Key // the services that a running keepalived is known to have in its configuration
}

func (KeepalivedRuns) event()     {}
func (KeepalivedBalances) event() {}

// Floating lists the addresses that move between directors.
func Floating(c *config.Config) (out []netip.Addr) {
	for _, in := range c.Instances {
		for _, a := range in.Addresses() {
			out = append(out, a.Prefix.Addr())
		}
	}
	return out
}

func (Configure) event() {}
func (Shutdown) event()  {}
func (Tick) event()      {}
func (Shared) event()    {}
