package event

import (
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

// ProbeID names one check: index words that stay the same across generations.
type ProbeID string

// RunProbe asks for one health-check attempt.
type RunProbe struct {
	ID    ProbeID
	Check *config.Check
	// Twins: there are others with this very Check. Of those that are asked for together one
	// attempt answers all.
	Twins bool
}

// Members are the directors of the cluster as far as is known, this one included, whenever they
// change.
type Members struct {
	Self  string
	Names []string
}

// Published is what another director says about a topic now. It replaces what it said before.
type Published struct {
	Member, Topic string
	Data          []byte
}

// Publish tells all other directors something; each gets it as a Published, or a later one of the
// same topic, or nothing.
type Publish struct {
	Topic string
	Data  []byte
}

func (ProbeResult) event() {}
func (RunProbe) action()   {}
func (Members) event()     {}
func (Published) event()   {}
func (Publish) action()    {}
