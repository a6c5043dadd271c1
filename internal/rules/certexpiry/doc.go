// Package certexpiry decides when a certificate that quorate depends on is worth a warning, and words that warning.
//
// The code that uses a certificate describes it as a [Chain]. [ServerChain] and [ClientChain] select the
// certificates that a handshake really needs, and [Chain.Condition] turns them into the condition
// certificate.expiry. The cluster worker watches etcd, the dashboard and the receivers of notifications
// (agent/internal/certwatch). The other workers watch the client certificate of their health checks.
package certexpiry
