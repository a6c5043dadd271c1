package certexpiry

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"time"
)

// Parse returns the certificates that crypto/x509 accepts. It returns none if it rejects the first.
func Parse(der [][]byte) (list []*x509.Certificate) {
	for _, b := range der {
		if cert, err := x509.ParseCertificate(b); err == nil {
			list = append(list, cert)
		} else if len(list) == 0 {
			return nil
		}
	}
	return list
}

// ParsePEM returns the certificates in a file, and skips everything else.
func ParsePEM(text []byte) (list []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			list = append(list, Parse([][]byte{block.Bytes})...)
		}
	}
	return list
}

// ClientChain is for certificates that quorate presents and a peer verifies. It returns the first one and its issuers
// among the rest. It leaves out the root, because the peer uses its own copy.
func ClientChain(presented []*x509.Certificate) (chain []*x509.Certificate) {
	if len(presented) == 0 {
		return nil
	}
	for cert := presented[0]; ; {
		chain = append(chain, cert)
		var issuer *x509.Certificate
		for _, ca := range presented {
			issued := bytes.Equal(ca.RawSubject, cert.RawIssuer) && !slices.Contains(chain, ca)
			if issued && (issuer == nil || ca.NotAfter.After(issuer.NotAfter)) {
				issuer = ca
			}
		}
		if issuer == nil || bytes.Equal(issuer.RawSubject, issuer.RawIssuer) {
			return chain
		}
		cert = issuer
	}
}

// ServerChain is for certificates that a server presents and quorate verifies. It returns the path to a root that
// stays valid longest, or that was valid last. Without roots, those of the host apply. The result is nil if there
// never was a path, because expiry is then not the problem.
func ServerChain(presented, roots []*x509.Certificate, host string, now time.Time) (best []*x509.Certificate) {
	if len(presented) == 0 {
		return nil
	}
	opts := x509.VerifyOptions{DNSName: host, Intermediates: pool(presented[1:])}
	if len(roots) > 0 {
		opts.Roots = pool(roots)
	}
	var ended []time.Time
	for _, cert := range slices.Concat(presented, roots) {
		if cert.NotAfter.Before(now) {
			ended = append(ended, cert.NotAfter)
		}
	}
	slices.SortFunc(ended, func(a, b time.Time) int { return b.Compare(a) })
	// The host's roots cannot be listed, but one that has expired was valid when the certificate was issued.
	for _, opts.CurrentTime = range slices.Concat([]time.Time{now}, ended, []time.Time{presented[0].NotBefore}) {
		if chains, err := presented[0].Verify(opts); err == nil {
			return slices.MaxFunc(chains, compareEnds)
		}
	}
	return nil
}

func pool(list []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, cert := range list {
		p.AddCert(cert)
	}
	return p
}

// compareEnds orders paths by their earliest expiry, then by the next one. All paths share the server's certificate.
func compareEnds(a, b []*x509.Certificate) int {
	ends := func(chain []*x509.Certificate) (list []time.Time) {
		for _, cert := range chain {
			list = append(list, cert.NotAfter)
		}
		slices.SortFunc(list, time.Time.Compare)
		return list
	}
	return slices.CompareFunc(ends(a), ends(b), time.Time.Compare)
}
