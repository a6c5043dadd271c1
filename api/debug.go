package api

import (
	"context"
	"net/url"
	"time"

	"quorate/internal/program/control"
)

// DebugFile is one file of a support bundle.
type DebugFile = control.Piece

// Evidence is what a director's host says of itself, with logs of so long ago; for clusterctl
// debug.
func (c *Client) Evidence(ctx context.Context, node string, since time.Duration) ([]DebugFile, error) {
	return get[[]DebugFile](ctx, c, "/api/v1/debug?"+url.Values{"node": {node},
		"since": {since.String()}}.Encode())
}

// OwnEvidence is that of the director that is called.
func (c *Client) OwnEvidence(ctx context.Context, since time.Duration) ([]DebugFile, error) {
	return get[[]DebugFile](ctx, c, "/api/v1/node/debug?"+url.Values{"since": {since.String()}}.Encode())
}
