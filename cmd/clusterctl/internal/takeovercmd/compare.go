package takeovercmd

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorate/api"
	"quorate/config"
	"quorate/node"
)

var errNoConfiguration = errors.New("clusterd runs no configuration yet")

// differences explains what clusterd would not continue if keepalived ended now. ofServices is the result
// of serviceDifferences.
func differences(theirs []instance, ofServices []string, own *api.NodeStatus) error {
	var found []string
	for _, k := range theirs {
		at := slices.IndexFunc(own.Instances, k.is)
		if at < 0 {
			found = append(found, fmt.Sprintf("clusterd has no instance %s (VRID %d on %s)", k.name, k.vrid, k.iface))
			continue
		}
		i := own.Instances[at]
		if i.State != k.state {
			found = append(found, fmt.Sprintf("%s is %s in keepalived, but %s in clusterd (%s)", k.name, k.state,
				i.State, strings.TrimSuffix(i.Reason+": "+i.Detail, ": ")))
		} else if i.State == "BACKUP" && !i.Master.IsValid() { // it starts as BACKUP whatever it hears
			found = append(found, fmt.Sprintf("clusterd has accepted no advert from the owner of %s%s", k.name, rejections(i)))
		}
		for _, vip := range k.vips {
			if !hasVIP(i, vip) {
				found = append(found, fmt.Sprintf("clusterd's instance %s lacks the VIP %s", i.Name, vip))
			}
		}
	}
	if found = append(found, ofServices...); len(found) == 0 {
		return nil
	}
	const shown = 5
	if more := len(found) - shown; more > 0 {
		found = append(found[:shown], fmt.Sprintf("and %d more", more))
	}
	return errors.New(strings.Join(found, "; "))
}

// lacking explains what keepalived would not continue if clusterd ended now, apart from differences.
func lacking(theirs []instance, own *api.NodeStatus) error {
	if len(own.Instances) > 0 && !seesOtherDaemon(own) { // it would take the VIPs with it
		return errors.New("clusterd has not noticed keepalived")
	}
	for _, i := range own.Instances {
		at := slices.IndexFunc(theirs, func(k instance) bool { return k.is(i) })
		switch {
		case at < 0:
			return fmt.Errorf("keepalived has no instance %s", i.Name)
		case theirs[at].state == "BACKUP" && i.State == "BACKUP" && !theirs[at].master.IsValid():
			return fmt.Errorf("keepalived has accepted no advert from the owner of %s", i.Name)
		}
	}
	return nil
}

// checkAuthentication fails if keepalived ignores the instance's authentication block. On the owner, no advert
// arrives that would show this.
func (k instance) checkAuthentication(theirs *config.Config) error {
	if !k.unauthenticated || !slices.ContainsFunc(theirs.Instances, func(c *config.Instance) bool {
		return c.Name == k.name && c.AuthType.V != "" && c.Version.V == 2
	}) {
		return nil
	}
	return fmt.Errorf("keepalived runs %s without the authentication of its file, so the other routers would reject "+
		"clusterd's adverts. Before 2.3.0, keepalived takes \"vrrp_strict off\" for on. On each router, delete that line "+
		"and the authentication block, and reload keepalived", k.name)
}

// rejections names the reasons for which an instance has rejected adverts.
func rejections(i node.InstanceStatus) string {
	if len(i.Rejected) == 0 {
		return ""
	}
	return " (it rejects adverts for: " + strings.Join(slices.Sorted(maps.Keys(i.Rejected)), ", ") + ")"
}

// is reports whether clusterd's instance is the same virtual router. It may have another name.
func (k instance) is(i node.InstanceStatus) bool {
	return i.VRID == k.vrid && (i.Name == k.name ||
		slices.ContainsFunc(k.vips, func(vip netip.Addr) bool { return hasVIP(i, vip) }) ||
		len(k.vips)+len(i.VIPs) == 0 && i.Interface == k.iface)
}

func hasVIP(i node.InstanceStatus, vip netip.Addr) bool {
	return slices.ContainsFunc(slices.Concat(i.VIPs, i.Excluded), func(v string) bool { return leadingAddr(v) == vip })
}

func seesOtherDaemon(own *api.NodeStatus) bool {
	return slices.ContainsFunc(own.Conditions, func(c node.Condition) bool { return c.Kind == node.EventVRRPOtherDaemon })
}
