package scriptpolicy

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorate/checker"
	"quorate/internal/base/fdlimit"
	"quorate/internal/base/nowait"
	"quorate/node"
)

// Policy is the file in which this host's root limits what a pushed configuration may run, read and
// write. Without it, anyone who can push is root on every director. A nil Policy or a missing file
// allows everything.
type Policy struct {
	path string

	mu    sync.Mutex
	rules *rules
	err   error
	until time.Time // when to stat the file again
	is    nowait.Version
	old   time.Time // when to reread the file even if it is unchanged
}

// The file is checked for changes at most once per statInterval, because ten thousand checks may
// query it. It is reread after maxAge, because the users and links that it names may change.
const (
	statInterval = time.Second
	maxAge       = 10 * time.Second
)

// New returns the policy in the file at path.
func New(path string) *Policy { return &Policy{path: path} }

func (p *Policy) String() string { return p.path }

// Refresh makes the next query check the file again, for scripts that edit it and push at once.
func (p *Policy) Refresh() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until = time.Time{}
}

// read returns the resolved rules, or nil if there is no policy.
func (p *Policy) read() (*rules, error) {
	r, err := p.parsed()
	if r != nil {
		r.resolve.Do(func() {
			for _, f := range r.lookups {
				f()
			}
		})
	}
	return r, err
}

// parsed is like read, but does not resolve paths and names. Resolving is most of the cost, and an
// idle director only needs the faults and the socket line.
func (p *Policy) parsed() (*rules, error) {
	if p == nil {
		return nil, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.After(p.until) {
		is := nowait.VersionOf(p.path)
		if p.err != nil || now.After(p.old) || is != p.is {
			p.rules, p.err = parseFile(p.path)
			p.is, p.old = is, now.Add(maxAge)
		}
		p.until = now.Add(statInterval)
	}
	return p.rules, p.err
}

// Faults returns the invalid lines, keyed by position.
func (p *Policy) Faults() map[string]node.Condition {
	r, err := p.parsed()
	if err != nil {
		todo := fdlimit.Remedy(err, checker.RefusalOf(err).Remedy())
		return map[string]node.Condition{p.path: {Text: err.Error(), Todo: todo}}
	}
	if r == nil {
		return nil
	}
	return r.faults
}

// Socket returns the group that may use the control socket besides root, and its role.
func (p *Policy) Socket() (group, role string, err error) {
	r, err := p.parsed()
	if r == nil || len(r.socket) == 0 {
		return "", "", err
	}
	return r.socket[0], r.socket[1], nil
}

// Forbidden is the error for something that the policy does not allow.
type Forbidden struct {
	What string // the refused action
	Line string // the policy line that would allow it; empty if no safe line exists
	By   string // the policy's path

	exact string // Line with a command's arguments, which Line masks
}

// ExactLine returns the line for the policy file. It may have secrets.
func (e *Forbidden) ExactLine() string { return cmp.Or(e.exact, e.Line) }

func (e *Forbidden) Error() string {
	return fmt.Sprintf("%s does not allow a pushed configuration to %s", e.By, e.What)
}

// Refusal is for checker.RefusalOf.
func (e *Forbidden) Refusal() checker.Refusal { return checker.Refusal{Line: e.Line} }

// unusable is the error for a policy file that cannot be read or trusted.
type unusable struct {
	path string
	err  error
}

func (e unusable) Error() string { return e.path + node.PolicyBroken + e.err.Error() }
func (e unusable) Unwrap() error { return e.err }

// Refusal blames the file, unless there was no descriptor to open it with.
func (e unusable) Refusal() checker.Refusal {
	if fdlimit.Reached(e.err) {
		return checker.Refusal{}
	}
	return checker.Refusal{Broken: e.path}
}

// WithRemedy appends to a Forbidden error the line that would allow the action.
func WithRemedy(err error) error {
	if f := (*Forbidden)(nil); errors.As(err, &f) && f.Line != "" {
		return fmt.Errorf("%w%s%s", err, node.PolicyLacks, f.Line)
	}
	return err
}
