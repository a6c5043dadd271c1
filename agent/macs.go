package agent

import (
	"encoding/json"
	"slices"

	"quorate/agent/push"
	"quorate/cluster"
	"quorate/node"
)

// topicMACs carries the MAC addresses of a director's VRRP interfaces. With them the others
// recognise its announcements even if they have never received one of its adverts.
const topicMACs = "macs"

func (s *Server) publishMACs(list []node.InstanceStatus) {
	var macs []string
	for _, i := range list {
		if i.MAC != "" && !slices.Contains(macs, i.MAC) && len(macs) < push.MaxAddresses {
			macs = append(macs, i.MAC)
		}
	}
	if err := s.streams.Publish(topicMACs, cluster.JSON(macs)); err != nil {
		s.self.Log.Warn("cannot publish this director's MAC addresses", "error", err)
	}
}

func (s *Server) receiveMACs(from cluster.Member, data []byte) {
	var macs []string
	err := json.Unmarshal(data, &macs)
	if err != nil || len(macs) > push.MaxAddresses ||
		slices.ContainsFunc(macs, func(m string) bool { return len(m) != len("00:00:00:00:00:00") }) {
		s.self.Log.Warn("ignoring an invalid list of MAC addresses", "member", from.Name, "error", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.macs == nil {
		s.macs = map[string][]string{}
	}
	s.macs[from.Name] = macs
}
