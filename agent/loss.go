package agent

import (
	"encoding/json"
	"slices"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/serving"
	"quorate/node"
)

// topicLoss says that the sender's link loses packets. It has a lossNotice, and is repeated with each status.
const topicLoss = "loss"

// maxLossText limits each text of a received lossNotice.
const maxLossText = 300

// lossNotice has the words of the sender's finding.
type lossNotice struct {
	Text string `json:"text"`
	Todo string `json:"todo"`
}

func (s *Server) shareLoss(list []node.InstanceStatus) {
	if !slices.ContainsFunc(list, func(in node.InstanceStatus) bool {
		return in.Fitness != nil && slices.Contains(in.Fitness.Host.List, fitness.Loss)
	}) {
		return
	}
	for _, c := range s.fleet.Own().Conditions {
		if serving.IsLoss(c) {
			s.fleet.NoteLoss(s.self.ID().ID, c)
			_ = s.peers.Publish(topicLoss, cluster.JSON(lossNotice{c.Text, c.Todo})) // it fails only for an invalid topic
			return
		}
	}
}

func (s *Server) hearLoss(from cluster.Member, data []byte) {
	var n lossNotice
	if err := json.Unmarshal(data, &n); err != nil || n.Text == "" {
		s.self.Log.Debug("ignoring an invalid report of packet loss", "member", from.Name, "error", err)
		return
	}
	s.fleet.NoteLoss(from.ID, node.Condition{Kind: node.EventPathFinding, Case: fitness.Loss,
		Text: api.Printable(n.Text, maxLossText), Todo: api.Printable(n.Todo, maxLossText)})
}
