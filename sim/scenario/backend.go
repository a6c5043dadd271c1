package scenario

import (
	"errors"
	"fmt"
)

// Backend carries out what a scenario says: the simulator does, and the player on real kernels. A
// method changes the world it is about, or says why not: by [Cannot] what this backend cannot do,
// by [Failed] what does not hold, by any other error what is wrong.
//
// Other programs may implement Backend, so its method set is fixed. Newer verbs have interfaces of
// their own ([Platform], [Baseline], [Routing]); a backend that lacks one skips the scenarios that need it.
type Backend interface {
	Configurations
	Hosts
	Network
	Judge
}

// extension returns b as the optional interface I, or an error made by [Cannot].
func extension[I any](b Backend) (I, error) {
	i, ok := b.(I)
	if !ok {
		return i, Cannot("this backend does not support the verb")
	}
	return i, nil
}

// ErrExpect is wrapped by the error of a claim that did not hold.
var ErrExpect = errors.New("expectation failed")

// Failed is a claim that did not hold, with what is the case instead.
func Failed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrExpect, fmt.Sprintf(format, args...))
}

// CannotError says that a backend cannot do what a directive wants, which is no failure: the
// scenario is skipped with this reason.
type CannotError struct {
	Directive string
	Why       string
}

func (e *CannotError) Error() string { return e.Directive + ": " + e.Why }

// Cannot is what a method of a [Backend] returns for what it cannot do. [Step.Do] adds the
// directive.
func Cannot(format string, args ...any) error {
	return &CannotError{Why: fmt.Sprintf(format, args...)}
}
