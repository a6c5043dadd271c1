package host

import (
	"context"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/agentx"
	"quorate/node/host/judge"
	"quorate/node/host/keepalived"
	"quorate/node/host/supervisor"
)

// snmp is a worker's part of KEEPALIVED-MIB, as a sub-agent of the host's SNMP agent.
type snmp struct {
	agent  *agentx.Agent // nil: it is not wanted
	socket string
	end    context.CancelFunc
}

// inLoop is carried out by the event loop.
type inLoop func()

// snmpPatience is how long the event loop is waited for; snmpd waits for five seconds.
const snmpPatience = 3 * time.Second

// serveSNMP begins, goes on or ends, as a configuration wants it.
func (w *worker) serveSNMP(s *snmp, g *config.Global, wanted bool, view func(context.Context) []agentx.Var,
	trees ...agentx.OID) {
	socket := agentx.DefaultAddress
	if g.SNMP.Socket.V != "" {
		socket = g.SNMP.Socket.V
	}
	wanted = wanted || g.SNMP.Traps.V
	is := func(err error) {
		c := node.Condition{Remark: true,
			Todo: "start snmpd with the line \"master agentx\" in snmpd.conf; clusterd then reconnects " +
				"automatically"}
		if err != nil {
			c.Text = err.Error()
		}
		w.wrong("SNMP", c)
	}
	err := judge.SNMPSocket(socket, policyOf(w.gens))
	if s.agent != nil && (!wanted || err != nil || socket != s.socket) {
		s.end()
		s.agent = nil
		is(nil)
	}
	if wanted && err != nil {
		is(err)
		return
	}
	if !wanted || s.agent != nil {
		return
	}
	ctx, end := context.WithCancel(w.bg)
	s.agent = agentx.New(agentx.Config{Address: socket, Name: "quorate " + w.worker, Subtrees: trees,
		View:    view,
		Trouble: func(err error) { w.post(inLoop(func() { is(err) })) }})
	s.socket, s.end = socket, end
	go s.agent.Run(ctx)
}

// trap tells the managers of what has happened, if they want to know.
func (s *snmp) trap(g *config.Global, t agentx.Trap) {
	if s.agent != nil && g.SNMP.Traps.V && t.Name != nil {
		s.agent.Notify(t)
	}
}

// askLoop has the event loop find something out.
func askLoop[T any](ctx context.Context, w *worker, f func() T) (answer T) {
	ctx, cancel := context.WithTimeout(ctx, snmpPatience)
	defer cancel()
	c := make(chan T, 1)
	go w.post(inLoop(func() { c <- f() }))
	select {
	case answer = <-c:
	case <-ctx.Done():
	}
	return answer
}

// mib is what the vrrp worker tells.
func (e *elector) mib(ctx context.Context) []agentx.Var {
	type known struct {
		c        *config.Config
		list     []node.Detail
		trackers []node.TrackerStatus
	}
	k := askLoop(ctx, e.worker, func() known { return known{e.current, e.details(), e.trackers()} })
	if k.c == nil {
		return nil
	}
	return keepalived.VRRPVars(k.c, k.list, k.trackers)
}

// mib is what the checker worker tells.
func (s *services) mib(ctx context.Context) []agentx.Var {
	c := askLoop(ctx, s.worker, func() *config.Config { return s.current })
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, snmpPatience)
	defer cancel()
	var all []node.ServiceDetail
	for q := (node.ServiceQuery{}); ; q.After = all[len(all)-1].Service {
		answer, err := s.inquire(ctx, supervisor.Question{Services: &q})
		page, ok := answer.(node.ServicePage)
		if err != nil || !ok {
			break
		}
		if all = append(all, page.Services...); !page.More || len(page.Services) == 0 {
			break
		}
	}
	return keepalived.CheckVars(c, all)
}
