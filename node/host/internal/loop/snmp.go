package loop

import (
	"cmp"
	"context"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/base/fdlimit"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/agentx"
	"quorate/node/host/judge"
)

// SNMP is a worker's AgentX subagent for KEEPALIVED-MIB. The zero value is stopped.
type SNMP struct {
	agent  *agentx.Agent // nil while stopped
	socket string
	end    context.CancelFunc
}

// SNMPTimeout limits the wait for the event loop. snmpd gives up after five seconds.
const SNMPTimeout = 3 * time.Second

// ServeSNMP starts, keeps or stops the subagent, as a configuration requires.
func (l *Loop) ServeSNMP(s *SNMP, g *config.Global, wanted bool, view func(context.Context) []agentx.Var,
	trees ...agentx.OID) {
	socket := cmp.Or(g.SNMP.Socket.V, agentx.DefaultAddress)
	wanted = wanted || g.SNMP.Traps.V
	is := func(err error) {
		c := node.Condition{Remark: true,
			Todo: "start snmpd with the line \"master agentx\" in snmpd.conf; clusterd then reconnects " +
				"automatically"}
		if err != nil {
			c.Text = err.Error()
			c.Todo = fdlimit.Remedy(err, cmp.Or(checker.RefusalOf(err).Remedy(), c.Todo))
		}
		l.report.SetCondition("SNMP", c)
	}
	err := judge.SNMPSocket(socket, l.cfg.Policy())
	if s.agent != nil && (!wanted || err != nil || socket != s.socket) {
		s.end()
		s.agent = nil
		is(nil)
	}
	if wanted && err != nil {
		is(scriptpolicy.WithRemedy(err))
		return
	}
	if !wanted || s.agent != nil {
		return
	}
	ctx, end := context.WithCancel(l.ctx)
	s.agent = agentx.New(agentx.Config{Address: socket, Name: "quorate " + l.cfg.Name, Subtrees: trees,
		View:    view,
		Trouble: func(err error) { l.Do(func() { is(err) }) }})
	s.socket, s.end = socket, end
	go s.agent.Run(ctx)
}

// Trap sends a trap if traps are enabled.
func (s *SNMP) Trap(g *config.Global, t agentx.Trap) {
	if s.agent != nil && g.SNMP.Traps.V && t.Name != nil {
		s.agent.Notify(t)
	}
}

// Call runs f in the event loop and returns its result, or the zero value after SNMPTimeout.
func Call[T any](ctx context.Context, l *Loop, f func() T) (answer T) {
	ctx, cancel := context.WithTimeout(ctx, SNMPTimeout)
	defer cancel()
	c := make(chan T, 1)
	go l.Do(func() { c <- f() })
	select {
	case answer = <-c:
	case <-ctx.Done():
	}
	return answer
}
