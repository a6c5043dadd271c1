package certexpiry

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv/certtest"
)

var now = time.Date(2030, 6, 1, 0, 0, 0, 0, time.UTC)

func leaves(list ...*tls.Certificate) (out []*x509.Certificate) {
	for _, c := range list {
		out = append(out, c.Leaf)
	}
	return out
}

func TestWhenTheWarningStarts(t *testing.T) {
	for _, tc := range []struct {
		life, ahead time.Duration
		manual      bool
	}{
		{365 * day, 30 * day, false},
		{120 * day, 30 * day, false},
		{90 * day, 22*day + 12*time.Hour, false}, // ACME clients renew 30 days ahead
		{day, 2 * time.Hour, false},
		{90 * day, 30 * day, true},
		{day, 30 * day, true},
	} {
		c := Chain{Manual: tc.manual, Certificates: leaves(certtest.Issue(t, "a", nil, now.Add(-tc.life), now))}
		start := now.Add(-tc.ahead)
		before, during, after := c.Condition(start), c.Condition(start.Add(time.Second)), c.Condition(now.Add(time.Second))
		if before.Text != "" || !strings.HasPrefix(during.Text, `"a" expires on 2030-06-01 00:00 UTC`) || during.Expired ||
			!strings.HasPrefix(after.Text, `"a" expired on 2030-06-01`) || !after.Expired {
			t.Errorf("%+v:\n%+v\n%+v\n%+v", tc, before, during, after)
		}
		if after.Critical {
			t.Error("earlier releases roll back a push because of a critical condition that they do not know")
		}
		if next := c.NextChange(start.Add(-day), now.Add(day)); !next.Equal(start) {
			t.Errorf("%+v: the next change is at %v", tc, next)
		}
	}
}

func TestOnlyNeededCertificatesCount(t *testing.T) {
	issue := func(name string, issuer *tls.Certificate, daysLeft time.Duration) *tls.Certificate {
		return certtest.Issue(t, name, issuer, now.Add(-1000*day), now.Add(daysLeft*day))
	}
	root, dying, dead := issue("root", nil, 900), issue("dying", nil, 10), issue("dead", nil, -10)
	middle := issue("middle", root, 5)
	server := func(presented []*x509.Certificate) []*x509.Certificate {
		return ServerChain(presented, leaves(dead, dying, root), "127.0.0.1", now)
	}
	for what, tc := range map[string]struct {
		chain []*x509.Certificate
		want  string
	}{
		"unused roots in the bundle":  {server(leaves(issue("a", root, 100))), ""},
		"an unused one from a server": {server(leaves(issue("a", root, 100), dead, middle)), ""},
		"a used root":                 {server(leaves(issue("a", dying, 100))), `"dying" expires`},
		"a used root that expired":    {server(leaves(issue("a", dead, 100))), `"dead" expired`},
		"an intermediate":             {server(leaves(issue("a", middle, 20), middle)), `"middle" expires`},
		"an expired server":           {server(leaves(issue("a", root, -1))), `"a" expired`},
		"an untrusted server":         {server(leaves(issue("a", nil, -1))), ""},
		"a client's intermediate":     {ClientChain(leaves(issue("a", middle, 100), dead, middle)), `"middle" expires`},
		"a client's copy of the root": {ClientChain(leaves(issue("a", dead, 100), dead)), ""},
	} {
		got := Chain{Certificates: tc.chain}.Condition(now).Text
		if !strings.HasPrefix(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s: got %q, want %q", what, got, tc.want)
		}
	}
}
