package notify

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"
)

// plainFor is how long mail goes straight to plain SMTP after a failed negotiation. Without it, each
// mail would wait for a hanging handshake.
const plainFor = time.Hour

// lookupEvery limits how often a mail waits for a name server that does not answer.
const lookupEvery = 5 * time.Minute

// RelayState remembers across mails that a server needs plain SMTP, and logs that once.
type RelayState struct {
	log *slog.Logger

	mu     sync.Mutex
	server string    // that needs plain SMTP; empty: none
	until  time.Time // when STARTTLS is tried again

	canonical string // this host's name, as last resolved
	lookedUp  time.Time
}

// NewRelayState returns the state of a sender that has not sent any mail yet.
func NewRelayState(log *slog.Logger) *RelayState { return &RelayState{log: log} }

// canonicalName resolves this host's name. If that fails, it returns the last known result.
func (r *RelayState) canonicalName(ctx context.Context, host string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.lookedUp) > lookupEvery {
		if name, err := net.DefaultResolver.LookupCNAME(ctx, host); err == nil {
			r.canonical = name
		}
		r.lookedUp = time.Now()
	}
	return r.canonical, nil
}

func (r *RelayState) needsPlain(server string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.server == server && time.Now().Before(r.until)
}

// fellBack records that plain SMTP worked after the negotiation had failed with cause.
func (r *RelayState) fellBack(server string, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.server != server {
		r.log.Warn("sending mail in plain text: EHLO or STARTTLS failed", "server", server, "error", cause)
	}
	r.server, r.until = server, time.Now().Add(plainFor)
}

// renegotiate makes the next mail try STARTTLS. If recovered is set, a later fallback is logged again.
func (r *RelayState) renegotiate(recovered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.until = (time.Time{}); recovered {
		r.server = ""
	}
}
