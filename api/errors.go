package api

import (
	"errors"
	"fmt"
	"net/http"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/rules/problem"
)

// Code says what kind of error an Error is. The word is part of the API; scripts may test it.
type Code string

// Codes of an Error.
const (
	CodeUsage       Code = "usage"       // the request itself is wrong
	CodeDenied      Code = "denied"      // no or a wrong token, no key of a member
	CodeNotFound    Code = "not_found"   // no such generation, token, member
	CodeInvalid     Code = "invalid"     // the configuration has errors; Diagnostics says which
	CodeNoQuorum    Code = "no_quorum"   // the majority of the members does not answer
	CodeUnreachable Code = "unreachable" // the member asked for does not answer
	// another member has to be asked, who leads now; clients are not told that
	CodeNotLeader Code = "not_leader"
	CodeConflict  Code = "conflict"     // --if-rev, or a name that is taken
	CodeRollout   Code = "rollout"      // committed, but a director cannot run it
	CodeTimeout   Code = "timeout"      // waited as long as asked
	CodeStore     Code = "store_failed" // this member's store is not open
	CodeInternal  Code = "internal"
	// CodeUnconfirmed means that the change is risky, and the request must confirm it.
	CodeUnconfirmed Code = "unconfirmed"
)

// Error is what the API answers instead of a result and what Client returns: what failed, its kind
// and what to do next.
type Error struct {
	Message     string              `json:"error"`
	Code        Code                `json:"code"`
	Hint        string              `json:"hint,omitempty"`
	Diagnostics []config.Diagnostic `json:"diagnostics,omitempty"`
	// Cause refines Code. Releases before 0.9.0 send none.
	Cause problem.Failure `json:"cause,omitempty"`
	// Dropped explains why a director is no longer a member after clusterctl recover, and JoinAs is the name
	// under which it can rejoin.
	Dropped string `json:"dropped,omitempty"`
	JoinAs  string `json:"join_as,omitempty"`
	// LocalHint says that Hint already covers changes with --local.
	LocalHint bool `json:"-"`

	alone string // the name of a host whose clusterd belongs to no cluster
}

func (e *Error) Error() string { return e.Message }

// Errorf makes an Error without a hint.
func Errorf(c Code, format string, args ...any) *Error {
	return &Error{Message: fmt.Sprintf(format, args...), Code: c}
}

// WithHint returns the error with what to do about it.
func (e *Error) WithHint(format string, args ...any) *Error {
	e.Hint = fmt.Sprintf(format, args...)
	return e
}

// Because returns the error with its cause.
func (e *Error) Because(cause problem.Failure) *Error {
	e.Cause = cause
	return e
}

// Failure returns the cause.
func (e *Error) Failure() problem.Failure { return e.Cause }

// AsError turns any error into an Error; errors of the store get the code and hint an operator
// needs.
func AsError(err error) *Error {
	var e *Error
	var elsewhere *cluster.StoreError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &e):
		return e
	case errors.As(err, &elsewhere):
		code := CodeNoQuorum
		if errors.Is(err, cluster.ErrFailed) || errors.Is(err, cluster.ErrFull) {
			code = CodeStore
		}
		return Errorf(code, "%s", err).WithHint("%s", elsewhere.Todo)
	case errors.Is(err, cluster.ErrNotLeader):
		return Errorf(CodeNotLeader, "%s", err).WithHint("to find the leader: clusterctl status")
	case errors.Is(err, cluster.ErrNoQuorum):
		return Errorf(CodeNoQuorum, "%s",
			err).WithHint("a majority of the members must be up and reachable. VRRP keeps running " +
			"meanwhile. To see which members are missing: clusterctl status")
	case errors.Is(err, cluster.ErrTimeout):
		return Errorf(CodeTimeout, "%s",
			err).WithHint("the change may or may not have taken effect; before you repeat it, check clusterctl " +
			"status, clusterctl history or clusterctl token list")
	case errors.Is(err, cluster.ErrReadOnly):
		return Errorf(CodeStore, "%s",
			err).WithHint("free some space on the member's disk; writes then resume automatically. " +
			"The other members still accept writes")
	case errors.Is(err, cluster.ErrFailed), errors.Is(err, cluster.ErrClosed):
		return Errorf(CodeStore, "%s",
			err).WithHint("the store reopens automatically once the cause is fixed; to see the cause: " +
			"clusterctl status")
	case errors.Is(err, cluster.ErrFull):
		return Errorf(CodeStore, "%s",
			err).WithHint("reduce the history with clusterctl history --keep 10 --keep-days 0, then push " +
			"again. Each push deletes up to 20 old generations")
	case errors.Is(err, cluster.ErrNotFound):
		return Errorf(CodeNotFound, "%s", err)
	}
	return Errorf(CodeInternal, "%s", err)
}

// httpStatus is the HTTP status that goes with a code.
func (c Code) HTTPStatus() int {
	switch c {
	case CodeUsage:
		return http.StatusBadRequest
	case CodeDenied:
		return http.StatusForbidden
	case CodeNotFound:
		return http.StatusNotFound
	case CodeInvalid:
		return http.StatusUnprocessableEntity
	case CodeConflict, CodeUnconfirmed:
		return http.StatusConflict
	case CodeNoQuorum, CodeStore, CodeUnreachable, CodeNotLeader:
		return http.StatusServiceUnavailable
	case CodeTimeout:
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError
}

// ExitCode is the exit code clusterctl ends with for this kind of error.
func (c Code) ExitCode() int {
	switch c {
	case CodeInvalid:
		return 4 // as keepalived -t: the file has errors
	case CodeNoQuorum, CodeUnreachable, CodeStore, CodeNotLeader:
		return 6
	case CodeConflict:
		return 7
	case CodeRollout:
		return 8
	case CodeTimeout:
		return 9
	case CodeUsage, CodeUnconfirmed:
		return 2
	}
	return 1
}
