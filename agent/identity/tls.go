package identity

import (
	"crypto/tls"
	"time"

	"quorate/internal/program/memberkey"
)

// Protocols that share a member's port, distinguished by ALPN.
const (
	ProtoRaft   = "quorate-raft/1"
	ProtoFlows  = "quorate-flows/1" // the raft group of connection sync
	ProtoStream = "quorate-stream/1"
	ProtoHTTP   = memberkey.ProtoHTTP
)

// ServerTLS requests a client key but does not require a known one, so that a new host can join and
// a removed member can learn of its removal.
func ServerTLS(own tls.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		NextProtos:   []string{ProtoRaft, ProtoFlows, ProtoStream, ProtoHTTP},
		Certificates: []tls.Certificate{own},
		GetCertificate: func(h *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if h.ServerName == ServerName {
				return named(own)
			}
			return nil, nil // use Certificates
		},
		ClientAuth:             tls.RequestClientCert,
		SessionTicketsDisabled: true, // a ticket would outlive the key's place in the member list
	}
}

// CertificateExpiry is the NotAfter of the certificates that [Certificate] and [Succeed] create.
func CertificateExpiry() time.Time { return memberkey.Template().NotAfter }
