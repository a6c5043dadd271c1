package checker

import (
	"errors"
	"time"
)

// Config is one check of one real server. Durations are as in keepalived.conf.
type Config struct {
	DelayLoop        time.Duration // from the end of one probe to the start of the next
	Retry            int           // extra attempts after a failure before DOWN
	DelayBeforeRetry time.Duration
	Alpha            bool          // start DOWN, UP only after the first success
	Offset           time.Duration // delay of the first probe (warm-up spread), chosen by the caller
	// nothing is probed: results come by themselves, whenever something has changed
	Told bool

	// Before is what an earlier check said of the server. Up: it is in service, and stays there
	// with that weight until this check has failed as often as Retry says, whatever Alpha is.
	Before Opinion
}

// Event is an input of Check.Step: Start, Result, Tick, Pause, Resume or Stop.
type Event interface{ event() }

// Start begins checking.
type Start struct{}

// Result answers a Probe action. A result that answers no outstanding probe is ignored.
type Result struct {
	OK     bool
	Weight Weight // counts if OK
	Detail string // "connection refused", "connect timeout after 3s"
	// Silent: who was asked did not answer, which says nothing of the server. Everything stays as
	// it was.
	Silent bool
	// Skipped: nothing was asked, for a reason that is this host's. The server is as without the
	// check, or if Silent as it was.
	Skipped bool
	Refusal Refusal // of a skipped check
	// Unanswered says that an HTTP check failed because the server refused, closed or ignored the connection,
	// rather than for what it answered.
	Unanswered bool
}

// Refusal says why the script policy or the host refused a program or a file. The zero value means that neither
// did, as for a file that is missing.
type Refusal struct {
	Line   string `json:",omitempty"` // the policy line that would allow it
	Broken string `json:",omitempty"` // the policy file, if it cannot be used

	Obstacle Obstacle `json:",omitempty"`
}

// Obstacle is what keeps the host from starting a program that exists.
type Obstacle string

// The obstacles.
const (
	NotExecutable Obstacle = "not-executable" // for the user who runs it
	NoInterpreter Obstacle = "no-interpreter"
	NoUser        Obstacle = "no-user"  // or no group
	Writable      Obstacle = "writable" // by others than root, which enable_script_security forbids
)

// RefusalOf returns the Refusal that an error carries.
func RefusalOf(err error) Refusal {
	if r := (interface{ Refusal() Refusal })(nil); errors.As(err, &r) {
		return r.Refusal()
	}
	return Refusal{}
}

// Remedy returns the change to the policy or the host, or "".
func (r Refusal) Remedy() string {
	switch {
	case r.Line != "":
		return `as root, add the line "` + r.Line + `" to the policy file`
	case r.Broken != "":
		return "as root, fix " + r.Broken
	case r.Obstacle == NotExecutable:
		return "make the file executable (chmod +x) for the script's user, on a file system without noexec"
	case r.Obstacle == NoInterpreter:
		return "install the interpreter, or correct the script's first line"
	case r.Obstacle == NoUser:
		return "create the user or group, or run the script as an existing one"
	case r.Obstacle == Writable:
		return "make the reported path owned and writable only by root (chown root, chmod go-w)"
	}
	return ""
}

// Weight is what a check makes of the weight of its real server: nothing (the zero value), N
// instead of it, N more, or N percent of it.
type Weight struct {
	Sets, Adds, Scales bool
	N                  int
}

// change is what it adds to a weight.
func (w Weight) change(weight int) int {
	switch {
	case w.Sets:
		return w.N - weight
	case w.Adds:
		return w.N
	case w.Scales && w.N > 0 && weight > 0:
		return max(1, weight*w.N/100) - weight // a small one is not rounded down to nothing
	case w.Scales:
		return -weight
	}
	return 0
}

// Tick says only that time has passed.
type Tick struct{}

// Pause ends checking until the next Start. The verdict stays.
type Pause struct{}

// Resume begins again after a Pause during which others have checked. What they have found out
// counts until the first round is over.
type Resume struct {
	Opinion
	Offset time.Duration // delay of the first probe
}

// Stop ends checking; no further action follows.
type Stop struct{}

func (Start) event()  {}
func (Result) event() {}
func (Tick) event()   {}
func (Pause) event()  {}
func (Resume) event() {}
func (Stop) event()   {}

// Action is an output of Check.Ready: Probe or Verdict.
type Action interface{ action() }

// Probe asks for one attempt; exactly one Result must follow.
type Probe struct{}

// Verdict says that the real server goes up or down, or that it shall have another weight, exactly
// once per change. A check that is not Alpha starts UP without a Verdict.
type Verdict struct {
	Up       bool
	Weight   Weight
	Weighed  bool   // only the weight is another
	Failures int    // consecutive failed attempts that led to DOWN
	Detail   string // of the deciding result
}

func (Probe) action()   {}
func (Verdict) action() {}
