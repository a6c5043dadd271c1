package pathcheck

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/fitness"
	"quorate/node"
)

const (
	// certificateEvery spaces the handshakes with a program whose certificate is valid, because it may log each.
	certificateEvery = 10 * time.Minute
	// A certificate is worth a note in the last of lifeParts of its lifetime.
	lifeParts        = 10
	httpsPort        = 443
	renewCertificate = "install a valid certificate, and reload the service's program"
)

// certificate is a Certificate with the time at which it was read.
type certificate struct {
	Certificate
	readAt time.Duration
}

// tlsPorts returns those of some ports that are 443, or that a built-in check uses with TLS.
func tlsPorts(c *config.Config, ports []netip.AddrPort) (list []TLSPort) {
	for _, t := range ports {
		p, speaks := TLSPort{Service: t}, t.Port() == httpsPort
		for _, sc := range c.Scripts {
			k := sc.Check
			if k == nil || k.Kind != "SSL_GET" {
				continue
			}
			if k.ConnectIP.V.IsLoopback() && k.ConnectPort.V == int(t.Port()) {
				p.Name, speaks = cmp.Or(k.HTTP.SNIName.V, k.HTTP.VirtualHost.V), true
			}
		}
		if speaks && len(list) < maxScreened {
			list = append(list, p)
		}
	}
	return list
}

// invalidity says why clients would reject the certificate, or returns "".
func (c certificate) invalidity(now time.Duration) string {
	switch age := now - c.readAt; {
	case c.Digest == "":
	case age < c.From:
		return "the certificate is not valid yet"
	case age > c.Until:
		return "the certificate expired on " + c.Expiry
	}
	return ""
}

func (m *Machine) dueCertificates() []TLSPort {
	return slices.DeleteFunc(slices.Clone(m.site.tls), func(p TLSPort) bool {
		return !m.host.rereads && slices.ContainsFunc(m.host.certificates, func(c certificate) bool {
			if slices.Contains(m.host.Deaf, c.Service) { // the next program may have another
				return false
			}
			stays := c.invalidity(m.now) == "" && c.invalidity(m.now+certificateEvery) == ""
			return c.Service == p.Service && stays && m.now-c.readAt < certificateEvery
		})
	})
}

// recordCertificates takes those that were read, and keeps those that were not due.
func (m *Machine) recordCertificates(read []Certificate) {
	h := &m.host
	h.certificates = slices.DeleteFunc(h.certificates, func(c certificate) bool {
		is := func(p TLSPort) bool { return p.Service == c.Service }
		return slices.ContainsFunc(h.reads, is) || !slices.ContainsFunc(m.site.tls, is)
	})
	for _, c := range read {
		h.certificates = append(h.certificates, certificate{c, m.now})
	}
	slices.SortFunc(h.certificates, func(a, b certificate) int { return a.Service.Compare(b.Service) })
}

// certificateConditions reports what no symptom does.
func (m *Machine) certificateConditions() (list []node.Condition) {
	for _, c := range m.host.certificates {
		x := node.Condition{Kind: node.EventPathFinding, Subject: c.Service.String(), Case: fitness.Certificate,
			SinceAt: m.host.reportFrom, Text: c.invalidity(m.now), Todo: renewCertificate}
		if x.Text == "" {
			x.Remark, x.Text = true, "the certificate expires on "+c.Expiry
		}
		endsSoon := c.Until-(m.now-c.readAt) < c.Until/lifeParts-c.From/lifeParts
		isSymptom := m.records[symptomKey{fitness.Certificate, x.Subject}] != nil
		if c.Digest != "" && (endsSoon || !x.Remark) && !isSymptom {
			list = append(list, x)
		}
		differs := func(o Certificate) bool { return o.Service == c.Service && o.Digest != "" && o.Digest != c.Digest }
		for _, name := range m.peers.members {
			if c.Digest != "" && slices.ContainsFunc(m.peers.heard[name].Certificates, differs) {
				x.Case, x.Remark = fitness.OtherCertificate, true
				x.Text = name + " presents another certificate than this director"
				x.Todo = "if the directors share one certificate, copy the newer one and reload the service's program"
				list = append(list, x)
			}
		}
	}
	return list
}
