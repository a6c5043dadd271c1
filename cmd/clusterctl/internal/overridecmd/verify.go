package overridecmd

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/internal/program/console"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/serving"
	"quorate/node"
	"quorate/node/directors"
)

const (
	// verifyFor gives a notify script a minute to move a provider's address, and the next probe time to see that.
	verifyFor = 85 * time.Second
	// probesBegin is how soon a director that has released a VIP begins to probe it.
	probesBegin = 4 * time.Second
	// clientsAppear is how long a new owner gets to see the clients that its predecessor had.
	clientsAppear = 3 * time.Second
	// slowVerify is when the user is told what the command waits for.
	slowVerify = 5 * time.Second
)

// verification follows the services that clients or test connections reached before a move.
type verification struct {
	instances  map[netip.AddrPort]string // of the services that have not passed again yet
	from       map[string]string         // the old owner of each instance
	hadClients map[netip.AddrPort]bool
	movedAt    time.Time // by the clock of the director that is asked
	failing    []string
	untested   []string // no director can probe them
}

// verificationOf takes the status from before the moves, which may be nil if there are none.
func verificationOf(before *health.Status, moves []directors.Move) *verification {
	if len(moves) == 0 {
		return &verification{}
	}
	v := &verification{instances: map[netip.AddrPort]string{}, from: map[string]string{},
		hadClients: map[netip.AddrPort]bool{}}
	worked, probed := map[netip.AddrPort]bool{}, map[netip.AddrPort]bool{} // the owner may know the former alone
	for _, n := range before.Nodes {
		for _, p := range n.Probes {
			worked[p.Service], probed[p.Service] = worked[p.Service] || p.Worked, probed[p.Service] || p.Result != ""
			v.hadClients[p.Service] = v.hadClients[p.Service] || p.Clients != ""
		}
	}
	for _, m := range moves {
		v.from[m.Instance] = m.From
		for service := range worked {
			reached := worked[service] && probed[service] || v.hadClients[service]
			if reached && slices.Contains(m.VIPs, service.Addr().String()) {
				v.instances[service] = m.Instance
			}
		}
	}
	return v
}

// look takes a status from after the move, and reports whether another could change the result.
func (v *verification) look(st *health.Status) (open bool) {
	if v.movedAt.IsZero() {
		v.movedAt = st.Time
	}
	v.failing, v.untested = nil, nil
	for service, instance := range v.instances {
		switch result, scriptless := v.result(st, service, instance); result {
		case fitness.Passed:
			delete(v.instances, service)
		case "":
			v.untested, open = append(v.untested, service.String()), open || st.Time.Sub(v.movedAt) < probesBegin
		case fitness.Pending, fitness.Failed, fitness.Down:
			v.failing, open = append(v.failing, service.String()), open || result != fitness.Down || !scriptless
		}
	}
	slices.Sort(v.failing)
	slices.Sort(v.untested)
	return open
}

// result returns the verdict since the move, or "" if no director can tell. scriptless says that no notify script can
// still be at work.
func (v *verification) result(st *health.Status, service netip.AddrPort, instance string) (_ fitness.ProbeResult, scriptless bool) {
	var (
		clients fitness.ClientState
		probes  []fitness.ProbeResult
	)
	silentOwner := slices.ContainsFunc(st.VIPs, func(l health.VIPLine) bool {
		return l.Instance == instance && isSilent(lineOf(st, l.Owner))
	})
	for _, n := range st.Nodes {
		at := slices.IndexFunc(n.Instances, func(in node.InstanceStatus) bool { return in.Name == instance })
		k := slices.IndexFunc(n.Probes, func(p fitness.Probe) bool { return p.Service == service })
		if at < 0 || k < 0 {
			continue
		}
		in, p := n.Instances[at], n.Probes[k]
		scriptless = !in.Notifies
		isOld := n.Name != v.from[instance] && p.Time.Add(-n.Ahead).Before(v.movedAt) // an owner has no old results
		switch {
		case in.State == "MASTER" && n.Name != v.from[instance]:
			clients = p.Clients
		case in.State != "BACKUP" || p.Result == "":
		case serving.MayBeBlocked(p, silentOwner):
		case isOld && !in.Fitness.BadLink():
			probes = append(probes, fitness.Pending)
		case !isOld && (p.Result == fitness.Passed || !in.Fitness.BadLink()):
			probes = append(probes, p.Result)
		}
	}
	if clients == "" && v.hadClients[service] && st.Time.Sub(v.movedAt) < clientsAppear {
		return fitness.Pending, scriptless
	}
	return serving.Verdict(clients, probes...), scriptless
}

// await waits for the result, for as long as --timeout allows, or else verifyFor. limited has that timeout.
func (v *verification) await(ctx, limited context.Context, c *cli.Session, cl *api.Client) error {
	if len(v.instances) == 0 {
		return nil
	}
	if c.Timeout != 0 {
		ctx = limited
	}
	ctx, cancel := context.WithTimeout(ctx, verifyFor)
	defer cancel()
	began, told := time.Now(), false
	err := cli.Await(ctx, cl, func(st *health.Status) string {
		if !v.look(st) {
			return ""
		}
		if !told && time.Since(began) > slowVerify && len(v.failing) > 0 {
			console.Say(c.Err, "the VIPs have moved; waiting for clients or test connections to %s\n", strings.Join(v.failing, ", "))
			told = true
		}
		return "test connections through the new owner"
	})
	if ctx.Err() == context.DeadlineExceeded && len(v.failing) > 0 {
		return nil
	}
	return err
}

// show reports services that have not passed again, and whether there are any.
func (v *verification) show(w io.Writer, took time.Duration) bool {
	switch {
	case len(v.failing) > 0:
		console.Say(w, "! the VIPs moved, but clients or test connections to %s have not passed again after "+
			"%.0f s; see clusterctl status\n", strings.Join(v.failing, ", "), took.Seconds())
	case len(v.untested) > 0:
		console.Say(w, "the VIPs moved, but no director can test %s at present\n", strings.Join(v.untested, ", "))
	}
	return len(v.failing)+len(v.untested) > 0
}
