package takeovercmd

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorate/api"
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
