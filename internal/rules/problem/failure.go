package problem

// Failure is why a request failed, where its error code does not say enough.
type Failure string

// Failures. The zero value is an unknown one.
const (
	NotListening Failure = "refused"
	TimedOut     Failure = "timeout"
	OnlyPings    Failure = "only-pings" // a timeout, although the host answers pings
	NoRouteHere  Failure = "no-route"   // the asking host lacks the route, or its own address
	NoHost       Failure = "host-unreachable"
	WrongKey     Failure = "wrong-key"
	NotMember    Failure = "not-member"
	NotUpgraded  Failure = "not-upgraded"
	Oversized    Failure = "oversized"
	Uncertain    Failure = "outcome-unknown" // the change may have been committed
)
