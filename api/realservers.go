package api

import (
	"context"
	"net/http"
	"time"

	"quorate/config"
)

// RealServerRequest is the body of POST /api/v1/real-servers/add and /remove.
type RealServerRequest struct {
	// Service is a name or an address of the service. A removal without it applies to all services.
	Service string `json:"service,omitempty"`
	// Server is an IP address with an optional port.
	Server string `json:"server"`

	// These fields are for additions only; see [config.ServerEdit].
	Like        string `json:"like,omitempty"`
	Weight      *int   `json:"weight,omitempty"`
	Check       string `json:"check,omitempty"`
	KeepTargets bool   `json:"keep_targets,omitempty"`

	// Confirmed allows a removal that would otherwise fail with CodeUnconfirmed.
	Confirmed bool   `json:"confirmed,omitempty"`
	DryRun    bool   `json:"dry_run,omitempty"`
	Message   string `json:"message,omitempty"`
	Author    string `json:"author,omitempty"` // informational, as in PushRequest
	// Wait limits the wait for other changes, including a provisional generation. The default is
	// DefaultEditWait, and the maximum is 10 minutes.
	Wait time.Duration `json:"wait_ns,omitempty"`
}

// DefaultEditWait outlasts the health gate of a push with default settings.
const DefaultEditWait = 2 * time.Minute

// RealServerResult is the response to a RealServerRequest.
type RealServerResult struct {
	Result      string              `json:"result"`     // active, unchanged or checked
	Generation  int64               `json:"generation"` // the new one, or else the active one
	Changes     []RealServerChange  `json:"changes"`
	Directors   []string            `json:"directors,omitempty"` // those that run the new generation
	Notes       []string            `json:"notes,omitempty"`
	Diagnostics []config.Diagnostic `json:"diagnostics,omitempty"` // warnings that the edit introduced
}

// RealServerChange is a real server that was added to a service or removed from it.
type RealServerChange struct {
	Service string `json:"service"`
	Server  string `json:"server"`
	Like    string `json:"like,omitempty"` // the server whose block was copied
}

// AddRealServer adds a real server to the configuration, and waits until the directors run the new
// generation. The call is idempotent, so it can be repeated after any error.
func (c *Client) AddRealServer(ctx context.Context, r RealServerRequest) (RealServerResult, error) {
	return call[RealServerResult](ctx, c, http.MethodPost, "/api/v1/real-servers/add", r)
}

// RemoveRealServer is the reverse of AddRealServer, and is also idempotent.
func (c *Client) RemoveRealServer(ctx context.Context, r RealServerRequest) (RealServerResult, error) {
	return call[RealServerResult](ctx, c, http.MethodPost, "/api/v1/real-servers/remove", r)
}
