package api

import (
	"context"
	"net/http"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/rules/finishing"
	"quorate/node/directors"
)

// MoveRequest is the body of POST /api/v1/moves. With a Node alone that director is drained: it
// gives its addresses to others and takes none. With an Instance, which may be one of its addresses
// or its sync group, the Node takes that, or whoever is next without one.
type MoveRequest struct {
	Node     string        `json:"node,omitempty"`
	Instance string        `json:"instance,omitempty"`
	Undo     bool          `json:"undo,omitempty"`    // the order that stands ends
	For      time.Duration `json:"for_ns,omitempty"`  // 0: until it is taken back
	Force    bool          `json:"force,omitempty"`   // drain although nobody is known who could take over
	DryRun   bool          `json:"dry_run,omitempty"` // only say what would move
	Local    bool          `json:"local,omitempty"`   // drain or undrain the director that is asked, without quorum
	Why      string        `json:"why,omitempty"`
	By       string        `json:"by,omitempty"` // what the client says of itself
}

// String is the command that it comes from.
func (r MoveRequest) String() string {
	verb := "failover " + shellescape.Quote(r.Instance)
	switch {
	case r.Instance != "" && r.Undo:
		verb = "failover --undo " + shellescape.Quote(r.Instance)
	case r.Instance != "" && r.Node != "":
		verb += " --to " + r.Node
	case r.Instance == "" && r.Undo:
		verb = "undrain " + r.Node
	case r.Instance == "":
		verb = "drain " + r.Node
	}
	if r.Local {
		verb += " --local"
	}
	if r.DryRun {
		verb += " --dry-run"
	}
	return verb
}

// MoveAnswer says what moves, which takes a moment.
type MoveAnswer struct {
	Moves []directors.Move `json:"moves"`
	Until time.Time        `json:"until,omitzero"`
	// Late says which new owners did not have all connections in time, so that clients may lose
	// theirs.
	Late []string `json:"late,omitempty"`
	// Unreached warns that the drained director did not answer, and says what to do.
	Unreached string `json:"unreached,omitempty"`
	// SourceNAT lists the virtual servers whose connections the moves break.
	SourceNAT []SourceNAT `json:"source_nat,omitempty"`
	// Breaks lists the moves that end TCP connections to programs on the former owner. Only a dry run has it.
	Breaks []finishing.Break `json:"breaks,omitempty"`
	// Routes lists the active-active VIPs of a director that is drained or undrained.
	Routes []directors.SharedVIP `json:"routes,omitempty"`
	// Stays lists the instances that a drained director keeps, because it is the primary.
	Stays []directors.Stay `json:"stays,omitempty"`
}

// Move sends an order about virtual addresses.
func (c *Client) Move(ctx context.Context, r MoveRequest) (MoveAnswer, error) {
	return call[MoveAnswer](ctx, c, http.MethodPost, "/api/v1/moves", r)
}

// ProgramConns asks a director how many TCP connections its own programs have on the VIPs.
func (c *Client) ProgramConns(ctx context.Context) ([]finishing.Count, error) {
	return get[[]finishing.Count](ctx, c, "/api/v1/node/program-conns")
}

// MoveSpan is the longest time between the two halves of one move: directors see it at slightly
// different times, and their clocks differ.
const MoveSpan = 5 * time.Second
