package api

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"time"

	"quorate/node"
)

// Testify asks a director whether it hears the owners of addresses: another one does not, and is
// about to take over.
func (c *Client) Testify(ctx context.Context, list []node.PeerQuery) ([]node.PeerReply, error) {
	b, err := json.Marshal(list)
	if err != nil {
		return nil, err
	}
	return get[[]node.PeerReply](ctx, c, "/api/v1/node/witness?"+url.Values{"of": {string(b)}}.Encode())
}

// seekTime is how long a segment has for its answer.
const seekTime = 150 * time.Millisecond

// Finds has a director ask its segment who has addresses, and says whether an owner has answered. The
// first testimony is from before the question.
func (c *Client) Finds(ctx context.Context, list []node.PeerQuery) bool {
	if got, err := c.Testify(ctx, list); err != nil || len(got) > 0 && got[0].Missed {
		return false // ARP passes a firewall that drops everything else
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(seekTime):
	}
	got, err := c.Testify(ctx, list)
	return err == nil && slices.ContainsFunc(got, answered)
}

// answered says whether the owner's adverts arrive and somebody has just answered for its address.
func answered(t node.PeerReply) bool {
	return t.Hears && slices.ContainsFunc(t.Seen, func(s node.ARPObservation) bool {
		return s.Answered > 0 && s.Answered < 2*seekTime
	})
}
