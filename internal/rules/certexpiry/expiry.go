package certexpiry

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"time"

	"quorate/node"
)

const (
	day = 24 * time.Hour
	// notice is how long before its expiry a certificate is reported.
	notice = 30 * day
)

// Chain is the certificates that one purpose depends on.
type Chain struct {
	Name         string // the subject of the condition, such as "etcd client certificate"
	Certificates []*x509.Certificate
	// Manual is set if nothing is known to renew the certificates. They get the full notice, however short their life.
	Manual bool
	Effect string // of the expiry, in the present tense
	Remedy string
}

// warnFrom returns when the warning about a certificate starts. A short-lived one is normally renewed by a program,
// so it is reported only when that program is late. Most renew after two thirds of the lifetime, and some that issue
// certificates for hours or days wait for nine tenths.
func (c Chain) warnFrom(cert *x509.Certificate) time.Time {
	ahead := notice
	switch life := cert.NotAfter.Sub(cert.NotBefore); {
	case c.Manual:
	case life < notice:
		ahead = life / 12
	default:
		ahead = min(notice, life/4)
	}
	return cert.NotAfter.Add(-ahead)
}

// Condition returns the warning about the certificate that expires first. Its Text is empty if none is due.
func (c Chain) Condition(now time.Time) node.Condition {
	cond := node.Condition{Kind: node.EventCertificateExpiry, Subject: c.Name}
	var first *x509.Certificate
	for _, cert := range c.Certificates {
		if now.After(c.warnFrom(cert)) && (first == nil || cert.NotAfter.Before(first.NotAfter)) {
			first = cert
		}
	}
	if first == nil {
		return cond
	}
	date := first.NotAfter.UTC().Format("2006-01-02 15:04 UTC")
	cond.Text = fmt.Sprintf("%s expires on %s; after that, %s", describe(first), date, c.Effect)
	if cond.Todo, cond.Expired = c.Remedy, now.After(first.NotAfter); cond.Expired {
		cond.Text = fmt.Sprintf("%s expired on %s; %s", describe(first), date, c.Effect)
	}
	return cond
}

// NextChange returns the earlier of limit and the next time after which Condition may differ.
func (c Chain) NextChange(now, limit time.Time) time.Time {
	for _, cert := range c.Certificates {
		for _, at := range []time.Time{c.warnFrom(cert), cert.NotAfter} {
			if !at.Before(now) && at.Before(limit) {
				limit = at
			}
		}
	}
	return limit
}

// describe names a certificate. The name may come from another host, so it is quoted and limited.
func describe(cert *x509.Certificate) string {
	name := cert.Subject.CommonName
	if name == "" && len(cert.DNSNames) > 0 {
		name = cert.DNSNames[0]
	}
	return fmt.Sprintf("%.80q", cmp.Or(name, cert.Subject.String(), "serial number "+cert.SerialNumber.Text(16)))
}
