package beside

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/conffile"
	"quorate/node/host/proc"
)

// Config returns what can be understood of a keepalived's configuration, which may have errors. It is empty if
// the file cannot be read.
func Config(k proc.Keepalived, opt config.Options) *config.Config {
	opt.ConfigID = k.ConfigID
	if c, _ := config.ParseAsKeepalived(k.File, rooted(k.Root()), opt); c != nil {
		return c
	}
	return &config.Config{}
}

// Routers returns the virtual routers of the keepaliveds that run beside this worker's daemon. complete says
// that they account for all of others.
func Routers(others proc.Others) (ev node.KeepalivedRuns, complete bool) {
	var read []proc.Keepalived
	for _, k := range proc.Keepaliveds(os.Getppid()) {
		if list := Config(k, config.Options{Outline: true}).Instances; len(list) > 0 {
			ev.Instances, read = append(ev.Instances, list...), append(read, k)
		}
	}
	return ev, others.Within(read)
}

// Overlap reports whether two lists of instances have a VIP, or a VRID on an interface, in common.
func Overlap(a, b []*config.Instance) bool {
	return slices.ContainsFunc(a, func(x *config.Instance) bool {
		return slices.ContainsFunc(b, func(y *config.Instance) bool {
			return x.Interface.V == y.Interface.V && x.VRID.V == y.VRID.V
		})
	}) || shareVIP(a, b)
}

func shareVIP(a, b []*config.Instance) bool {
	vips := map[netip.Addr]bool{}
	for _, vip := range node.Floating(&config.Config{Instances: a}) {
		vips[vip] = true
	}
	return slices.ContainsFunc(node.Floating(&config.Config{Instances: b}), func(vip netip.Addr) bool { return vips[vip] })
}

// Balancers names the keepaliveds that keep IPVS services of a configuration too, or whose configuration cannot
// be read.
func Balancers(c *config.Config) proc.Others {
	others := proc.FindBalancers()
	if others == "" || c == nil {
		return others
	}
	type service struct {
		addr       netip.Addr
		port       int
		mark, name string
	}
	key := func(v *config.VirtualServer) service {
		return service{v.Addr.V, v.Port.V, fmt.Sprint(v.FWMark.V), v.Group.V}
	}
	ours := map[service]bool{}
	for _, v := range c.VirtualServers {
		ours[key(v)] = true
	}
	daemons := proc.Keepaliveds(os.Getppid())
	for _, k := range daemons {
		theirs := Config(k, config.Options{ShareChecks: true})
		if len(theirs.VirtualServers)+len(theirs.Instances) == 0 ||
			slices.ContainsFunc(theirs.VirtualServers, func(v *config.VirtualServer) bool { return ours[key(v)] }) {
			return others
		}
	}
	if len(daemons) == 0 { // its processes have other names
		return others
	}
	return ""
}

// rooted reads files below the root directory of another process.
type rooted string

func (r rooted) ReadFile(name string) ([]byte, error) {
	return conffile.Source{}.ReadFile(string(r) + name)
}

func (r rooted) Glob(pattern string) ([]string, error) {
	names, err := conffile.Source{}.Glob(string(r) + pattern)
	for k := range names {
		names[k] = strings.TrimPrefix(names[k], string(r))
	}
	return names, err
}
