package agent

import (
	"crypto/x509"
	"net/http"
	"slices"
	"testing"
	"time"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// The fields missing, cert_expires and cert_error describe the director that reports them.
func TestMissingAndCertificateInStatus(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 1)
	m := ms[0]
	id, err := identity.LoadIdentity(m.dir)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(id.Cert.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	m.checker.out <- supervisor.Message{Kind: supervisor.KindStatus, Part: 1, Last: true,
		Conditions: []node.Condition{{Kind: node.EventIPVSMissing, Text: "no module"},
			{Kind: node.EventCheckFlapping, Text: "not about the host"},
			{Kind: node.EventHostError, Text: "no FIFO"}}}
	want := []string{"IPVS: no module", "no FIFO"}

	var own api.NodeStatus
	var all health.Status
	for end := time.Now().Add(waitLimit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if err := m.Call(t.Context(), http.MethodGet, "/api/v1/node", nil, &own); err != nil {
			t.Fatal(err)
		}
		if err := m.Call(t.Context(), http.MethodGet, "/api/v1/status", nil, &all); err != nil {
			t.Fatal(err)
		}
		if own.Missing != nil && all.Nodes[0].Missing != nil {
			break
		}
	}
	if !slices.Equal(own.Missing, want) || !own.CertExpires.Equal(cert.NotAfter) || own.CertError != "" {
		t.Errorf("node: missing %q, cert_expires %v, cert_error %q", own.Missing, own.CertExpires, own.CertError)
	}
	if n := all.Nodes[0]; !slices.Equal(n.Missing, want) || !n.CertExpires.Equal(cert.NotAfter) || n.CertError != "" {
		t.Errorf("status: missing %q, cert_expires %v, cert_error %q", n.Missing, n.CertExpires, n.CertError)
	}
}
