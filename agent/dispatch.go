package agent

import (
	"context"

	"quorate/agent/internal/healer"
	"quorate/agent/internal/notifier"
	"quorate/agent/internal/workers"
	"quorate/agent/metrics"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/node"
	"quorate/node/host/supervisor"
	"quorate/vrrp"
)

// fromWorker routes a message from the vrrp or checker worker.
func (s *Server) fromWorker(ctx context.Context, name string, m supervisor.Message) {
	vrrp := name == workers.VRRP
	switch {
	case vrrp && m.Kind == supervisor.KindWitness:
		go s.peers.Query(ctx, m.Witness)
		return
	case m.Kind == supervisor.KindCaught:
		s.connsync.Ask(name, m.ID)
		return
	case vrrp && m.Want != nil:
		s.leases.Want(*m.Want)
		return
	case vrrp && isForeignRouter(m.Entry) && s.cfg.Standalone == nil:
		go s.locator.Identify(ctx, m.Entry.Facts.Peer)
	case vrrp && m.Kind == supervisor.KindHello:
		s.leases.Begun()
		s.connsync.RepeatFitness()
	case !vrrp && m.Fitness != nil:
		s.connsync.SetFitness(*m.Fitness)
		return
	case !vrrp && m.Flows != nil:
		if m.Flows.Heard != nil {
			s.cfg.Procs.Busy()
		}
		s.connsync.Sharing.Hear(*m.Flows)
	}
	if m.Kind == supervisor.KindFlows {
		return
	}
	u := s.workers.Observe(name, m)
	if u.Complete {
		s.healer.Wake()
		s.shareLoss(u.Instances)
	}
	if u.Complete && len(u.Instances) > 0 {
		s.peers.PublishInstances(u.Instances)
	}
	if vrrp && u.Applied > 0 && (m.Kind == supervisor.KindApplied || m.Kind == supervisor.KindStatus) {
		if c := s.overrides.Local().Config; c != nil && c.Base > 0 {
			u.Applied = c.Base // its adverts keep that generation's format
		}
		s.peers.PublishGeneration(u.Applied)
	}
	if vrrp && (u.Complete || m.Kind == supervisor.KindAlive) {
		s.publishOwned(u.Instances)
	}
	switch m.Kind {
	case supervisor.KindHello:
		if vrrp {
			s.follower.Step(rollout.Restarted{})
			s.peers.RepeatVRRP()
		}
		s.peers.SyncMembers()
	case supervisor.KindState:
		if err := s.peers.Publish(m.Topic, m.Data); err != nil {
			s.self.Log.Debug("cannot send a worker's state to the other directors",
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

// fromPeer routes the topics of the metrics, healing and the notifications, and reports whether it knows the
// topic.
func (s *Server) fromPeer(from cluster.Member, topic string, data []byte) bool {
	switch topic {
	case metrics.TopicOwns:
		if err := s.metrics.Hear(from.Name, data); err != nil {
			s.self.Log.Warn("ignoring an invalid VIP ownership report from a member", "member", from.Name,
				"error", err)
		}
	case topicLoss:
		s.hearLoss(from, data)
	case healer.Topic:
		s.healer.Alarm()
	case notifier.Topic:
		if err := s.notifier.Messenger.Hear(data); err != nil {
			s.self.Log.Warn("ignoring an invalid record of sent notifications from a member",
				"member", from.Name, "error", err)
		}
	default:
		return false
	}
	return true
}

// isForeignRouter reports whether an event says that a router's adverts are ignored because it is no member.
func isForeignRouter(e *node.Entry) bool {
	return e != nil && e.Event == node.EventVRRPConflict && e.Reason == vrrp.RejectStranger.String()
}
