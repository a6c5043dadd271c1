package api

import (
	"context"

	"quorate/node/doctor"
)

// SourceNAT is a virtual server whose connections cannot survive a move, because the firewall of
// the director Node rewrites their source address.
type SourceNAT struct {
	Node string `json:"node"`
	doctor.SourceNAT
	// Unchecked means that the director did not read its firewall in time. Only Node is set.
	Unchecked bool `json:"unchecked,omitempty"`
}

// String describes the consequence and its cause.
func (n SourceNAT) String() string {
	if n.Unchecked {
		return "could not check source NAT on " + n.Node + ", because that director did not answer in " +
			"time. To check it, run clusterctl doctor --all"
	}
	return n.SourceNAT.String() + " (on " + n.Node + ")"
}

// OwnSourceNAT asks a director which of its virtual servers are subject to source NAT.
func (c *Client) OwnSourceNAT(ctx context.Context) ([]SourceNAT, error) {
	return get[[]SourceNAT](ctx, c, "/api/v1/node/source-nat")
}
