package event

import (
	"net/netip"
	"time"

	"quorate/checker"
	"quorate/config"
)

// ProbeResult answers RunProbe.
type ProbeResult struct {
	ID   ProbeID
	Took time.Duration
	checker.Result
}

// ProbeID identifies a health check. It stays the same across generations.
type ProbeID string

// RunProbe asks for one health-check attempt.
type RunProbe struct {
	ID    ProbeID
	Check *config.Check
	// Server is set if Check is shared by several real servers. The check to run is Check.For(Server).
	Server netip.Addr
	// Twins means that other checks have the same Check pointer and Server. One attempt may answer all
	// those that are requested together.
	Twins bool
}

// Members lists the known directors of the cluster, including this one. It is sent on every change.
type Members struct {
	Self  string
	Names []string
}

// Published is another director's message on a topic. It replaces the previous one.
type Published struct {
	Member, Topic string
	Data          []byte
}

// Publish sends a message to all other directors. Delivery is best effort, and a later message on the same
// topic may replace it.
type Publish struct {
	Topic string
	Data  []byte
}

func (ProbeResult) event() {}
func (RunProbe) action()   {}
func (Members) event()     {}
func (Published) event()   {}
func (Publish) action()    {}
