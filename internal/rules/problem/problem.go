package problem

import "strings"

// Code is the type of a problem. Operators route alerts by it, so a code never changes.
type Code string

// Key is the identity of a problem. It stays the same while the problem's text and severity change.
type Key struct {
	Code     Code
	Case     string // distinguishes problems that agree in everything else
	Subject  string // an instance, a service, a director or the cluster
	Director string // empty if the problem is not that of one director
}

// Type returns the code with its case.
func (k Key) Type() string { return strings.TrimSuffix(string(k.Code)+" "+k.Case, " ") }

// Severity is how bad a problem is.
type Severity uint8

// Severities, from harmless to worst.
const (
	Remark Severity = iota + 1
	Warning
	Critical
)

// Impact says what a problem costs.
type Impact string

// Impacts.
const (
	Clients    Impact = "clients"    // some or all clients are not served
	Redundancy Impact = "redundancy" // clients are served, but the next fault may change that
	Management Impact = "management" // changes or monitoring are impaired
	NoImpact   Impact = "none"
)

// Remedy is a command that fixes or explains a problem.
type Remedy struct {
	On      string   `json:"on,omitempty"` // the director to run it on; empty for any
	Command []string `json:"command"`
}
