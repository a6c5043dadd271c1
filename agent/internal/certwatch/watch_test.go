package certwatch

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/agent/browser"
	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/storage"
	"quorate/config"
	"quorate/internal/harness/testenv/certtest"
	"quorate/node/host/hosttest"
)

const day = 24 * time.Hour

// rig is a Watcher with its own clock, and a TLS configuration for the servers that it watches.
type rig struct {
	*Watcher
	t       *testing.T
	start   time.Time
	now     time.Time
	serving atomic.Pointer[tls.Certificate]
	tls     *tls.Config
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, start: time.Now()}
	r.now = r.start
	r.Watcher = &Watcher{self: local.New(&identity.Identity{ID: 1, Name: "d1", Dir: t.TempDir()}, nil,
		func() time.Time { return r.now })}
	r.tls = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{Certificates: []tls.Certificate{*r.serving.Load()}}, nil
	}}
	return r
}

func (r *rig) issue(name string, issuer *tls.Certificate, end time.Duration) *tls.Certificate {
	return certtest.Issue(r.t, name, issuer, r.start.Add(-365*day), r.start.Add(end))
}

// https starts a server that must get no request.
func (r *rig) https() *httptest.Server {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		r.t.Error("the server got a request")
	}))
	s.TLS, s.Config.ErrorLog = r.tls, log.New(io.Discard, "", 0)
	s.StartTLS()
	r.t.Cleanup(s.Close)
	return s
}

// expect checks the conditions at a time after the start. Each element of want is in one of them.
func (r *rig) expect(at time.Duration, want ...string) {
	r.t.Helper()
	r.now = r.start.Add(at)
	r.step(r.t.Context())
	got, all := r.self.Conditions(), ""
	for _, c := range got {
		all += c.Subject + ": " + c.Text + "\n"
	}
	for _, w := range want {
		if !strings.Contains(all, w) {
			r.t.Errorf("after %v: %q is missing", at, w)
		}
	}
	if len(got) != len(want) || r.t.Failed() {
		r.t.Fatalf("after %v, want %d conditions:\n%s", at, len(want), all)
	}
}

func TestEtcdServerAndCA(t *testing.T) {
	r := newRig(t)
	ca, unused := r.issue("ca", nil, 200*day), r.issue("unused", nil, -day)
	r.serving.Store(r.issue("e1", ca, 40*day))
	e1, e2 := r.https(), r.https()
	a := &storage.EtcdAccess{Endpoints: []string{e1.URL}, CA: string(certtest.PEM(t, unused)) + string(certtest.PEM(t, ca))}
	r.sources = func() []source { return etcdSources(r.self, a, 0) }
	server := "certificate of etcd at " + e1.Listener.Addr().String()
	r.expect(0)
	r.expect(11*day, server+`: "e1" expires on`)
	r.expect(41*day, server+`: "e1" expired on`)
	r.serving.Store(r.issue("e1", ca, 400*day))
	r.expect(41*day + warnedInterval + time.Second)
	a.Endpoints = append(a.Endpoints, e2.URL)
	r.expect(171*day, `etcd CA certificate: "ca" expires on`)
	e1.Close()
	e2.Close()
	r.expect(201*day, `etcd CA certificate: "ca" expired on`) // an outage resolves nothing
	a = nil
	r.expect(201 * day)
}

// A certificate that lives for an hour, and is renewed between two regular looks, is never reported.
func TestRenewedInTime(t *testing.T) {
	r := newRig(t)
	ca := r.issue("ca", nil, 200*day)
	server := r.https()
	a := &storage.EtcdAccess{Endpoints: []string{server.URL}, CA: string(certtest.PEM(t, ca))}
	r.sources = func() []source { return etcdSources(r.self, a, 0) }
	for at := time.Duration(0); at < 3*time.Hour; at += time.Minute {
		if at%(40*time.Minute) == 0 {
			r.serving.Store(certtest.Issue(t, "e1", ca, r.start.Add(at-time.Second), r.start.Add(at+time.Hour)))
		}
		r.expect(at)
	}
	server.Close()
	r.expect(day) // nothing is known about the present certificate
}

// Nothing renews the certificate that came with the migration to etcd, however short its life.
func TestClientCertificateOfMigration(t *testing.T) {
	r := newRig(t)
	ca := r.issue("ca", nil, 200*day)
	r.serving.Store(r.issue("e1", ca, 200*day))
	client := certtest.Issue(t, "client", ca, r.start.Add(-time.Hour), r.start.Add(5*day))
	a := &storage.EtcdAccess{Endpoints: []string{r.https().URL}, CA: string(certtest.PEM(t, ca)),
		Cert: string(certtest.PEM(t, client))}
	r.sources = func() []source { return etcdSources(r.self, a, 1) }
	r.expect(0, `etcd client certificate: "client" expires on`)
}

func TestDashboard(t *testing.T) {
	r := newRig(t)
	r.sources = func() []source { return dashboardSources(r.self) }
	path := filepath.Join(r.self.Dir, browser.File)
	r.expect(0)
	hosttest.Must(t, os.WriteFile(path, certtest.PEM(t, r.issue("d1", nil, 40*day)), 0o600))
	r.expect(0)
	r.expect(11*day, `dashboard certificate: "d1" expires on`)
	hosttest.Must(t, os.WriteFile(path, certtest.PEM(t, r.issue("d1", nil, 100*day)), 0o600))
	r.expect(11 * day)
	r.expect(101*day, `dashboard certificate: "d1" expired on`)
	hosttest.Must(t, os.Remove(path))
	_, err := (&browser.Certificates{Dir: r.self.Dir}).Get("d1", "127.0.0.1:8377")
	hosttest.Must(t, err)
	r.expect(101 * day)
}

func TestNotificationServers(t *testing.T) {
	r := newRig(t)
	ca := r.issue("ca", nil, 900*day)
	r.serving.Store(r.issue("receiver", ca, 40*day))
	hook, mail := r.https(), hosttest.NewSMTP(t, "127.0.0.1:0", 0)
	mail.Tls = r.tls
	hosttest.Must(t, os.WriteFile(r.self.Gens.Policy.String(), []byte("connect 127.0.0.1\n"), 0o644))
	cfg := &config.Config{}
	cfg.Global.SMTPServer.V, cfg.Global.NotificationEmail = mail.Ln.Addr().String(), []config.Value[string]{{V: "root"}}
	cfg.Cluster.Webhooks = []config.Webhook{{Kind: "json", URL: hook.URL + "/secret"}}
	r.sources = func() []source { return notificationSources(r.self, cfg, []*x509.Certificate{ca.Leaf}) }
	hookWarning := "certificate of the webhook at " + hook.Listener.Addr().String() + `: "receiver" expires on`
	r.expect(0)
	r.expect(11*day, hookWarning) // without a password, mail accepts any certificate
	cfg.Global.SMTPUser.V, cfg.Global.SMTPPassword.V = "lb", "secret"
	r.expect(11*day, hookWarning, "certificate of the mail server "+mail.Ln.Addr().String())
	r.serving.Store(r.issue("receiver", ca, 400*day))
	r.expect(12 * day)
	if heard := mail.Heard(); strings.Contains(heard, "AUTH") || !strings.Contains(heard, "QUIT") {
		t.Errorf("the mail server heard %q", heard)
	}
}
