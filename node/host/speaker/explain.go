package speaker

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
)

// maxText bounds Session.Error, in bytes.
const maxText = 200

const (
	seeRouterLog  = "see the router's log"
	checkNeighbor = "check that this director is configured and enabled as a neighbor on the router"
	checkPath     = "check the router and the network path to it"

	bfdDown = 10 // a subcode of Cease (RFC 9384)
)

// problem is an error with its remedy.
type problem struct{ text, todo string }

func (p problem) Error() string { return p.text }

var (
	errNotBGP     = problem{"the neighbor sent data that is not valid BGP", "check the neighbor's address and port"}
	errNoOpen     = problem{"the router accepted the TCP connection, but BGP session setup timed out", seeRouterLog}
	errNotReading = problem{"timed out sending a BGP message to the router", checkPath}
	errProtocol   = problem{"the router sent an unexpected message", seeRouterLog}
)

// notification is a NOTIFICATION message that ended a session.
type notification struct {
	*bgp.BGPNotification
	sent   bool   // by this director
	router *offer // may be nil
}

func (n notification) Error() string {
	what := bgp.NewNotificationErrorCode(n.ErrorCode, n.ErrorSubcode).String()
	if n.sent {
		return "this director ended the session with notification " + what
	}
	return "the router ended the session with notification " + what
}

func (n notification) is(code, subcode uint8) bool {
	return n.ErrorCode == code && n.ErrorSubcode == subcode
}

// comment returns the operator's text in a shutdown or reset (RFC 9003).
func (n notification) comment() string {
	if len(n.Data) < 2 {
		return ""
	}
	return fmt.Sprintf(": %q", n.Data[1:])
}

func closed(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) }

// followsFrom reports whether an earlier failure explains err. After a notification, routers turn connections
// away for a while without saying why.
func followsFrom(err, earlier error) bool {
	n, ok := errors.AsType[notification](earlier)
	return ok && (closed(err) ||
		n.ErrorCode == bgp.BGP_ERROR_OPEN_MESSAGE_ERROR && errors.Is(err, syscall.ECONNREFUSED))
}

// explain returns Session.Error and Session.Todo.
func (s settings) explain(err error) (text, todo string) {
	if err == nil {
		return "", ""
	}
	p, known := errors.AsType[problem](err)
	if n, ok := errors.AsType[notification](err); ok {
		p = s.explainNotification(n)
	} else if !known {
		p = s.explainNetwork(err)
	}
	if errors.Is(err, errNoOpen) {
		p.todo += s.ttlAdvice()
	}
	return strings.ToValidUTF8(p.text[:min(len(p.text), maxText)], ""), p.todo
}

// ttlAdvice is for timeouts: TTL security (RFC 5082) drops packets silently.
func (s settings) ttlAdvice() string {
	switch {
	case s.minTTL > 0:
		return "; ttl_security needs the same setting on the router"
	case s.ttl < 255:
		return "; set ttl_security if the router uses TTL security"
	}
	return ""
}

func (s settings) explainNetwork(err error) problem {
	var multihop string
	if s.ttl == 1 || s.minTTL == 255 {
		multihop = "; set multihop if the router is not directly connected"
	}
	ttl := multihop + s.ttlAdvice()
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return problem{"connection refused", fmt.Sprintf("check that the router runs BGP on port %d", s.addr.Port())}
	case closed(err):
		return problem{"the router closed the connection", checkNeighbor}
	case errors.Is(err, syscall.EADDRNOTAVAIL) && s.source.IsValid():
		return problem{fmt.Sprintf("source_ip %v is not an address of this host", s.source), "correct source_ip"}
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return problem{"the router is unreachable", checkPath + multihop}
	case os.IsTimeout(err) && s.password != "":
		return problem{"connection timed out: the router is down or the password is wrong",
			"check that the router is reachable and has the same BGP password as this director" + ttl}
	case os.IsTimeout(err):
		return problem{"connection timed out: the router is down or requires a password",
			"check that the router is reachable, and whether it expects a BGP password from this director" + ttl}
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok { // without the port, which differs in each attempt
		return problem{"connection failed: " + errno.Error(), "check this host's routes and firewall"}
	}
	return problem{err.Error(), "check the bgp block"}
}

func (s settings) explainNotification(n notification) problem {
	const open, cease = bgp.BGP_ERROR_OPEN_MESSAGE_ERROR, bgp.BGP_ERROR_CEASE
	switch {
	case n.is(open, bgp.BGP_ERROR_SUB_BAD_PEER_AS) && n.router != nil:
		return problem{fmt.Sprintf("the router is in AS %d, but remote_as is %d", n.router.as, s.remoteAS),
			"correct remote_as"}
	case n.is(open, bgp.BGP_ERROR_SUB_BAD_PEER_AS):
		return problem{fmt.Sprintf("the router rejects local AS %d", s.localAS),
			"correct local_as, or change the AS that the router expects from this director"}
	case n.is(open, bgp.BGP_ERROR_SUB_BAD_BGP_IDENTIFIER):
		return problem{"a BGP router ID is invalid, or the router and the director use " +
			"the same ID", "set a unique router_id"}
	case n.ErrorCode == bgp.BGP_ERROR_HOLD_TIMER_EXPIRED && n.sent:
		return problem{"hold timer expired: the router stopped responding", checkPath}
	case n.sent:
	case n.ErrorCode == bgp.BGP_ERROR_HOLD_TIMER_EXPIRED:
		return problem{"the router's hold timer expired", "check this host's load and the network path to the router"}
	case n.is(open, bgp.BGP_ERROR_SUB_UNACCEPTABLE_HOLD_TIME):
		return problem{fmt.Sprintf("the router rejects the hold time of %v", s.holdTime), "raise hold_time"}
	case n.is(cease, bgp.BGP_ERROR_SUB_MAXIMUM_NUMBER_OF_PREFIXES_REACHED):
		return problem{"the router's prefix limit is exceeded", "on the router, raise the prefix limit for this director"}
	case n.is(cease, bgp.BGP_ERROR_SUB_ADMINISTRATIVE_SHUTDOWN):
		return problem{"the router shut the session down" + n.comment(), checkNeighbor}
	case n.is(cease, bgp.BGP_ERROR_SUB_ADMINISTRATIVE_RESET):
		return problem{"the router reset the session" + n.comment(), seeRouterLog}
	case n.is(cease, bfdDown):
		return problem{"the router ended the session because BFD is down", checkPath}
	}
	return problem{n.Error(), seeRouterLog}
}
