package api

import (
	"context"
	"strings"
	"time"

	"quorate/node"
)

// Names that earlier releases exported from this package. Their successors are in packages that
// import this one, so they cannot be aliases. The types decode the fields that those releases had.

// Deprecated: Use the constants of the same names in quorate/agent/identity.
const (
	DefaultPort = "8377"
	KeyCluster  = "/cluster"
	KeyTokens   = "/tokens/"
	TokenLife   = 24 * time.Hour
)

// Status returns the state of the whole cluster.
//
// Deprecated: Use Of in quorate/api/health, which returns all fields.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	return get[*Status](ctx, c, "/api/v1/status")
}

// Deprecated: Use Verdict in quorate/api/health.
type Verdict string

// Deprecated: Use the constants of the same names in quorate/api/health.
const (
	Healthy  Verdict = "HEALTHY"
	Degraded Verdict = "DEGRADED"
	Critical Verdict = "CRITICAL"
)

// Deprecated: Use Status in quorate/api/health.
type Status struct {
	APIVersion string          `json:"apiVersion"`
	Verdict    Verdict         `json:"verdict"`
	Problems   []Problem       `json:"problems"`
	Cluster    string          `json:"cluster"`
	From       string          `json:"from"`
	Time       time.Time       `json:"time"`
	Quorum     bool            `json:"quorum"`
	Leader     string          `json:"leader,omitempty"`
	Term       uint64          `json:"term"`
	Generation int64           `json:"generation"`
	PushedBy   string          `json:"pushed_by,omitempty"`
	PushedAt   time.Time       `json:"pushed_at,omitzero"`
	Nodes      []NodeLine      `json:"nodes"`
	VIPs       []VIPLine       `json:"vips"`
	Services   []ServiceStatus `json:"services"`
}

// Deprecated: Use Problem in quorate/api/health.
type Problem struct {
	Verdict Verdict `json:"severity"`
	Subject string  `json:"subject"`
	Text    string  `json:"text"`
	Todo    string  `json:"todo,omitempty"`
}

// Deprecated: Use NodeLine in quorate/api/health.
type NodeLine struct {
	Name       string                `json:"name"`
	Address    string                `json:"address"`
	State      string                `json:"state"`
	Role       string                `json:"role"`
	Version    string                `json:"version,omitempty"`
	Generation int64                 `json:"generation"`
	Saved      int64                 `json:"saved"`
	Masters    int                   `json:"masters"`
	Backups    int                   `json:"backups"`
	Faults     int                   `json:"faults"`
	Instances  []node.InstanceStatus `json:"instances,omitempty"`
	Services   []node.ServiceStatus  `json:"services,omitempty"`
	Workers    []WorkerStatus        `json:"workers,omitempty"`
	Missing    []string              `json:"missing,omitempty"`
	Heard      []node.HeardRouter    `json:"heard,omitempty"`
	Error      string                `json:"error,omitempty"`
}

// Deprecated: Use VIPLine in quorate/api/health.
type VIPLine struct {
	VIP      string      `json:"vip"`
	Instance string      `json:"instance"`
	VRID     int         `json:"vrid"`
	Owner    string      `json:"owner,omitempty"`
	Owners   []string    `json:"owners"`
	Heard    string      `json:"heard,omitempty"`
	Since    time.Time   `json:"since,omitzero"`
	Next     []Candidate `json:"next"`
	Reason   string      `json:"reason,omitempty"`
	Detail   string      `json:"detail,omitempty"`
}

// Deprecated: Use Candidate in quorate/api/health.
type Candidate struct {
	Node     string `json:"node"`
	State    string `json:"state"`
	Priority int    `json:"priority"`
}

// Deprecated: Use ServiceStatus in quorate/api/health.
type ServiceStatus struct {
	node.ServiceStatus
	On    string `json:"on"`
	Up    int    `json:"up"`
	Total int    `json:"total"`
}

// OrderIn finds the override in the detail of a transition.
//
// Deprecated: Use node.Entry.Facts.
func OrderIn(detail string) string {
	if _, order, ok := strings.Cut(detail, " took over: "); ok {
		return order
	}
	return detail
}
