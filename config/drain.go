package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

const (
	drainKeyword    = "drain_connections"
	maxDrainSeconds = 86400
)

// DrainTime returns for how long a former owner may finish the connections to an instance's VIPs, or 0.
func (c *Cluster) DrainTime(instance string) time.Duration {
	seconds, _ := strconv.Atoi(valueFor(c.DrainConnections, instance, "0"))
	return time.Duration(seconds) * time.Second
}

func addDrainTime(d *decoder, s *syntax.Stmt) {
	w, ok := d.arg(s, 1, "number of seconds")
	if !ok {
		return
	}
	seconds, err := strconv.ParseUint(w.Text, 10, 32)
	if err != nil || seconds > maxDrainSeconds {
		d.Errorf(w.Pos, "bad-value", drainKeyword, drainTimeHint(w.Text),
			"drain_connections needs a whole number of seconds from 0 to %d, not %q", maxDrainSeconds,
			lex.Shorten(w.Text))
		return
	}
	l := &d.cfg.Cluster.DrainConnections
	*l = append(*l, ForInstances{Value: fmt.Sprint(seconds), Names: syntax.Texts(s.Words[2:]), Pos: w.Pos})
}

// drainTimeHint is the remedy for a value that is no valid number of seconds.
func drainTimeHint(text string) string {
	t, err := time.ParseDuration(text)
	switch {
	case text == "off":
		return "use 0 to turn it off"
	case err == nil && t >= time.Second && t <= maxDrainSeconds*time.Second:
		return fmt.Sprintf("write %d, without a unit", t/time.Second)
	}
	return "write whole seconds, and any instance names after them: drain_connections 300"
}

// checkDrains validates the drain_connections lines against the instances that they cover.
func (d *decoder) checkDrains() {
	k := &d.cfg.Cluster
	if len(k.DrainConnections) == 0 {
		return
	}
	following := d.cfg.PrimaryFollowers()
	for _, i := range d.cfg.Instances {
		if k.DrainTime(i.Name) == 0 {
			continue
		}
		line := lineFor(k.DrainConnections, i.Name)
		if following[i.Name] {
			d.refuseDrainOfPrimary(i, line)
			continue
		}
		if release := lineFor(k.ReleaseClients, i.Name); release != nil && release.Value == "off" {
			d.refuseDrainWithoutRelease(i, line, release)
		}
		d.checkDrainRoutes(i, line)
	}
	for _, l := range k.DrainConnections {
		d.checkDrainOfActiveVIP(l)
	}
}

// exemption is the remedy that takes an instance out of a drain_connections line.
func exemption(i *Instance, line *ForInstances) string {
	switch len(line.Names) {
	case 0:
		return fmt.Sprintf(`add the line "drain_connections 0 %s"`, i.Name)
	case 1:
		return "set the time in this line to 0"
	}
	return fmt.Sprintf(`move %s to a line of its own: "drain_connections 0 %[1]s"`, i.Name)
}

func (d *decoder) refuseDrainOfPrimary(i *Instance, line *ForInstances) {
	d.Errorf(line.Pos, "conflict", drainKeyword, exemption(i, line),
		"drain_connections %s cannot apply to vrrp_instance %s, which follows a primary: a former primary "+
			"must not keep its clients", line.Value, i.Name)
}

func (d *decoder) refuseDrainWithoutRelease(i *Instance, line, release *ForInstances) {
	hint := fmt.Sprintf(`add the line "release_clients on %s"`, i.Name)
	if len(release.Names) > 0 {
		hint = `change that line to "release_clients on"`
	}
	d.Errorf(line.Pos, "conflict", drainKeyword, hint+", or "+exemption(i, line),
		`drain_connections %s cannot be combined with "release_clients off" (%s) for vrrp_instance %s: `+
			"the connections that outlast the time must be reset", line.Value, release.Pos, i.Name)
}

// checkDrainRoutes warns of routes and rules that a finishing director no longer has.
func (d *decoder) checkDrainRoutes(i *Instance, line *ForInstances) {
	var blocks []string
	if len(i.VirtualRoutes) > 0 {
		blocks = append(blocks, "virtual_routes")
	}
	if len(i.VirtualRules) > 0 {
		blocks = append(blocks, "virtual_rules")
	}
	if len(blocks) == 0 {
		return
	}
	d.Warnf(line.Pos, "drain-routes", drainKeyword,
		"if replies to clients need them, move them to the host's own network configuration",
		"the %s of vrrp_instance %s leave with the VIPs, so a former owner may not reach the clients "+
			"whose connections it finishes", strings.Join(blocks, " and "), i.Name)
}

// checkDrainOfActiveVIP refuses a line that names an active-active VIP, or that can mean nothing else. Such
// a VIP belongs to no instance.
func (d *decoder) checkDrainOfActiveVIP(l ForInstances) {
	active := d.cfg.Cluster.ActiveVIPs()
	if len(active) == 0 || l.Value == "0" {
		return
	}
	refuse := func(vip netip.Addr, hint string) {
		d.Errorf(l.Pos, "conflict", drainKeyword, hint, "drain_connections %s cannot apply to the "+
			"active-active VIP %s, which has no owner that could pass packets on", l.Value, vip)
	}
	if len(l.Names) == 0 && len(d.cfg.Instances) == 0 {
		refuse(active[0], "delete the line")
	}
	for _, name := range l.Names {
		if vip, err := netip.ParseAddr(name); err == nil && slices.Contains(active, vip) {
			refuse(vip, "name only vrrp_instance blocks, or delete the line")
		}
	}
}

// drains warns of a drain_connections line that only some directors read. The feature needs both owners.
func (x *crossCheck) drains(name string, all []placed) {
	on := func(p placed) bool { return x.configs[p.node].Cluster.DrainTime(name) > 0 }
	with := slices.IndexFunc(all, on)
	without := slices.IndexFunc(all, func(p placed) bool { return !on(p) })
	if with < 0 || without < 0 {
		return
	}
	line := lineFor(x.configs[all[with].node].Cluster.DrainConnections, name)
	x.Warnf(line.Pos, "nodes-differ", drainKeyword, "give all directors the same line, without an @ prefix",
		`vrrp_instance %s: %s reads "drain_connections %s", but %s does not; connections outlive a move `+
			"only if both directors have it", name, all[with].node, line.Value, all[without].node)
}
