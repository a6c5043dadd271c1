package loop

import (
	"crypto/tls"
	"time"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/rules/certexpiry"
	"quorate/node"
	"quorate/node/host/clock"
)

// clientCertificate watches the expiry of the certificate in the SSL block, if a server requests it.
type clientCertificate struct {
	parsed *tls.Certificate
	chain  certexpiry.Chain
	since  time.Duration // of the warning; 0: there is none
}

func (w *clientCertificate) conditions(cfg *config.Config, now time.Time) []node.Condition {
	var cert *tls.Certificate
	if cfg != nil {
		cert = probe.PresentedCertificate(cfg.UsedSSL())
	}
	if cert == nil {
		*w = clientCertificate{}
		return nil
	}
	if cert != w.parsed {
		w.parsed, w.chain = cert, certexpiry.Chain{Name: "SSL_GET client certificate",
			Certificates: certexpiry.ClientChain(certexpiry.Parse(cert.Certificate)),
			Effect:       "checks fail on servers that verify it",
			Remedy:       "renew " + cfg.SSL.Certificate.V + "; the next check reads it without a reload"}
	}
	c := w.chain.Condition(now)
	if c.Text == "" {
		w.since = 0
		return nil
	}
	if w.since == 0 {
		w.since = clock.Instant()
	}
	c.SinceAt = w.since
	return []node.Condition{c}
}
