package api

// NotUpgraded is in what a director says when a member answers with a certificate of release
// 506b534.
const NotUpgraded = "still runs release 506b534"
