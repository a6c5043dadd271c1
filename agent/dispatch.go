package agent

import (
	"context"

	"quorate/agent/internal/workers"
	"quorate/cluster/rollout"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// fromWorker routes a message from the vrrp or checker worker.
func (s *Server) fromWorker(ctx context.Context, name string, m supervisor.Message) {
	vrrp := name == workers.VRRP
	switch {
	case vrrp && m.Kind == supervisor.KindWitness:
		go s.askWitnesses(ctx, m.Witness)
		return
	case vrrp && m.Kind == supervisor.KindCaught:
		s.flows.Ask(m.ID)
		return
	case vrrp && m.Want != nil:
		s.leases.Want(*m.Want)
		return
	case vrrp && m.Kind == supervisor.KindHello:
		s.leases.Begun()
	case !vrrp && m.Flows != nil:
		if m.Flows.Heard != nil {
			s.cfg.Procs.Busy()
		}
		s.flows.Hear(*m.Flows)
	}
	if m.Kind == supervisor.KindFlows {
		return
	}
	u := s.workers.Observe(name, m)
	if u.Complete && len(u.Instances) > 0 {
		s.tellSources(u.Instances)
	}
	if vrrp && u.Applied > 0 && (m.Kind == supervisor.KindApplied || m.Kind == supervisor.KindStatus) {
		s.tellRuns(u.Applied)
	}
	if vrrp && (u.Complete || m.Kind == supervisor.KindAlive) {
		s.publishOwned(u.Instances)
	}
	switch m.Kind {
	case supervisor.KindHello:
		if vrrp {
			s.rollout(rollout.Restarted{})
		}
		s.streamTo(s.self.Members())
	case supervisor.KindState:
		if err := s.streams.Publish(m.Topic, m.Data); err != nil {
			s.self.Log.Debug("a worker published state that cannot be sent to the other directors",
				"worker", name, "error", err)
		}
	}
}

// publishOwned tells the other directors' metrics which instances this one owns.
func (s *Server) publishOwned(list []node.InstanceStatus) {
	var leaderID uint64
	if st := s.store.Current(); st != nil {
		leaderID = st.Status().Leader
	}
	if err := s.metrics.Tell(s.self.Name(), list, leaderID); err != nil {
		s.self.Log.Warn("cannot publish which VIPs this director owns", "error", err)
	}
}
