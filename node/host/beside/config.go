package beside

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/conffile"
	"quorate/node/host/proc"
)

// Config returns what can be understood of a keepalived's configuration, which may have errors. It is empty if
// the file cannot be read.
func Config(k proc.Keepalived, opt config.Options) *config.Config {
	c, _ := read(k, opt)
	return c
}

func read(k proc.Keepalived, opt config.Options) (c *config.Config, valid bool) {
	opt.ConfigID = k.ConfigID
	c, found := config.ParseAsKeepalived(k.File, rooted{k.Root(), k}, opt)
	if c == nil {
		return &config.Config{}, false
	}
	return c, !found.HasErrors()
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
// be read. maintained lists all services of those that are known to share one.
func Balancers(c *config.Config) (others proc.Others, maintained []ipvs.Key) {
	if others = proc.FindBalancers(); others == "" || c == nil {
		return others, nil
	}
	ours := map[ipvs.Key]bool{}
	for _, key := range serviceKeys(c) {
		ours[key] = true
	}
	daemons := proc.Keepaliveds(os.Getppid())
	related := len(daemons) == 0 // its processes have other names
	for _, k := range daemons {
		theirs, valid := read(k, config.Options{ShareChecks: true})
		keys := serviceKeys(theirs)
		if slices.ContainsFunc(keys, func(key ipvs.Key) bool { return ours[key] }) && k.Balances() {
			maintained = append(maintained, keys...)
		}
		related = related || !valid && len(theirs.VirtualServers)+len(theirs.Instances) == 0
	}
	if !related && maintained == nil {
		return "", nil
	}
	return others, maintained
}

func serviceKeys(c *config.Config) (keys []ipvs.Key) {
	for _, v := range c.VirtualServers {
		for _, f := range node.Frontends(v, c.ServerGroups) {
			keys = append(keys, f.Key)
		}
	}
	return keys
}

// HasSibling reports whether another clusterd runs under the name keepalived in this network namespace.
func HasSibling() bool {
	notes := dropin.List(dropin.RunRoot)
	return len(notes) > 0 && slices.ContainsFunc(proc.Keepaliveds(os.Getppid()), func(k proc.Keepalived) bool {
		return slices.ContainsFunc(notes, func(n dropin.Note) bool { return n.PID == k.PID })
	})
}

// rooted reads files below the root directory of another process, and has its environment.
type rooted struct {
	root string
	config.Environment
}

func (r rooted) ReadFile(name string) ([]byte, error) {
	return conffile.Source{}.ReadFile(r.root + name)
}

func (r rooted) Glob(pattern string) ([]string, error) {
	names, err := conffile.Source{}.Glob(r.root + pattern)
	for k := range names {
		names[k] = strings.TrimPrefix(names[k], r.root)
	}
	return names, err
}
