package api

import "errors"

// NotUpgraded is in what a director says when a member answers with a certificate of release
// 0.6.0.
const NotUpgraded = "still runs release 0.6.0"

// ErrNotUpgraded ends the handshake with such a member.
var ErrNotUpgraded = errors.New("the host " + NotUpgraded)
