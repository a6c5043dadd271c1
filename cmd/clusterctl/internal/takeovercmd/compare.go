package takeovercmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorate/api"
	"quorate/config"
	"quorate/node"
)

var errNoConfiguration = errors.New("clusterd runs no configuration yet")

// compare explains what one daemon would not continue if the other ended now, and returns clusterd's status.
// file is keepalived's.
func (h *handover) compare(ctx context.Context, file *config.Config) (*api.NodeStatus, error) {
	own, err := h.client.Node(ctx)
	if err != nil {
		return nil, err
	}
	if len(own.Instances) == 0 && own.Counts.All == 0 {
		return nil, errNoConfiguration
	}
	var instances []*instance
	if len(file.Instances) > 0 || len(file.VirtualServers) == 0 || h.keepalived.RunsVRRP() { // else there is no dump
		if instances, err = h.running(ctx); err != nil {
			return nil, err
		}
	}
	if own, err = h.client.Node(ctx); err != nil {
		return nil, err
	}
	pairs, err := h.compareSettings(ctx, instances, file, own)
	if err != nil {
		return nil, err
	}
	found := h.stateDifferences(pairs, own)
	if len(file.VirtualServers) > 0 && h.keepalived.Balances() { // not with -P
		services, err := ownServices(ctx, h.client)
		if err != nil {
			return nil, err
		}
		found = append(found, serviceDifferences(file, services)...)
	}
	if len(found) > 0 {
		return nil, errors.New(abridged(found))
	}
	return own, nil
}

func (h *handover) compareSettings(ctx context.Context, theirs []*instance, file *config.Config,
	own *api.NodeStatus) ([]pair, error) {
	cfg, err := h.ownConfig(own)
	if err != nil {
		return nil, err
	}
	_, standsIn := noteOf(h.clusterd())
	_, replacesStandIn := noteOf(h.keepalived.PID)
	c := comparison{theirs: theirs, own: routersOf(cfg), ownName: "clusterd", global: &cfg.Global,
		file: routersOf(withKeys(file, h.keepalived.Root())), speaksBoth: standsIn,
		// A returning keepalived has just read a file that was made from cfg.
		skipWire: h.secretsAgree || h.returns || replacesStandIn}
	for _, r := range c.own {
		if i, runs := statusOf(own, r); runs && i.Source.IsValid() {
			r.source = i.Source
		}
	}
	if !h.returns { // such an instance is in its election already, whatever becomes of this keepalived
		c.unrelated = func(r *router) bool { return counterpart(r, c.file) == nil }
	}
	pairs, err := c.run(ctx)
	h.secretsAgree = err == nil
	return pairs, err
}

func statusOf(own *api.NodeStatus, r *router) (i node.InstanceStatus, runs bool) {
	at := slices.IndexFunc(own.Instances, func(i node.InstanceStatus) bool { return i.Name == r.name })
	if at < 0 {
		return i, false
	}
	return own.Instances[at], true
}

// stateDifferences lists the differences that may end by themselves.
func (h *handover) stateDifferences(pairs []pair, own *api.NodeStatus) (found []string) {
	if h.returns && len(own.Instances) > 0 && !seesOtherDaemon(own) { // it would take the VIPs with it
		return []string{"clusterd has not noticed keepalived"}
	}
	for _, p := range pairs {
		k := p.theirs
		i, runs := statusOf(own, p.own)
		// A drain or failover is meant to change the priority.
		hasOtherPriority := k.priority != 0 && k.priority != i.Priority && i.Order == nil
		switch {
		case !runs:
			found = append(found, "clusterd has not started "+p.own.name)
		case hasOtherPriority && k.state != "FAULT" && i.State != "INIT" && !h.returns:
			found = append(found, fmt.Sprintf("%s has the effective priority %d in keepalived, but %d in clusterd%s",
				k.name, k.priority, i.Priority, inBrackets(i.Lowered)))
		case i.State != k.state:
			found = append(found, fmt.Sprintf("%s is %s in keepalived, but %s in clusterd%s", k.name, k.state, i.State,
				inBrackets(strings.TrimSuffix(i.Reason+": "+i.Detail, ": "))))
		case i.State == "BACKUP" && !i.Master.IsValid(): // it starts as BACKUP whatever it hears
			found = append(found, fmt.Sprintf("clusterd has accepted no advert from the owner of %s%s",
				k.name, rejections(i)))
		case i.State == "BACKUP" && h.returns && !k.master.IsValid():
			found = append(found, "keepalived has accepted no advert from the owner of "+i.Name)
		}
	}
	return found
}

func inBrackets(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

// rejections names the reasons for which an instance has rejected adverts.
func rejections(i node.InstanceStatus) string {
	if len(i.Rejected) == 0 {
		return ""
	}
	return " (it rejects adverts for: " + strings.Join(slices.Sorted(maps.Keys(i.Rejected)), ", ") + ")"
}

func seesOtherDaemon(own *api.NodeStatus) bool {
	return slices.ContainsFunc(own.Conditions, func(c node.Condition) bool { return c.Kind == node.EventVRRPOtherDaemon })
}

// isLasting reports whether err is a difference that waiting does not end.
func isLasting(err error) bool {
	return errors.As(err, new(*mismatch)) || errors.As(err, new(*strictOffError))
}
