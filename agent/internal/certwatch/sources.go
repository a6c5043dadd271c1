package certwatch

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/smtp"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"quorate/agent/browser"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/storage"
	"quorate/agent/webhook"
	"quorate/config"
	"quorate/internal/base/ownaddr"
	"quorate/internal/base/userfile"
	"quorate/internal/rules/certexpiry"
)

// New returns a Watcher. recipients returns the configuration of mail and webhooks, or nil.
func New(self *local.Self, store *localstore.Manager, recipients func() *config.Config) *Watcher {
	var etcd []source // kept while the store is closed
	return &Watcher{self: self, changed: make(chan struct{}, 1), sources: func() []source {
		if st, removed := store.State(); removed {
			return nil
		} else if st != nil {
			etcd = etcdSources(self, storage.EtcdOf(st), localstore.LastMigration(st).Number)
		}
		return slices.Concat(etcd, dashboardSources(self), notificationSources(self, recipients(), nil))
	}}
}

// etcdSources are the stored client certificate, and each endpoint. Only clusterctl migrate renews what is stored.
// The first migration may be the one to etcd, so only a second one suggests that a program renews the certificate.
func etcdSources(self *local.Self, a *storage.EtcdAccess, migrations int) (list []source) {
	if a == nil {
		return nil
	}
	const effect = "directors cannot reconnect to etcd, which blocks pushes and connection sync"
	for _, endpoint := range a.Endpoints {
		u, err := url.Parse(endpoint)
		if err != nil || u.Scheme != "https" {
			continue
		}
		read := func(ctx context.Context) ([]certexpiry.Chain, error) {
			presented, err := etcdCertificates(ctx, u, a)
			server := certexpiry.Chain{Name: "certificate of etcd at " + u.Host, Effect: effect,
				Remedy: "renew the certificate on that etcd server (--cert-file)"}
			roots := certexpiry.ParsePEM([]byte(a.CA))
			server.Certificates = certexpiry.ServerChain(presented, roots, u.Hostname(), self.Now())
			root := len(server.Certificates) - 1
			if len(roots) == 0 || root < 0 {
				return []certexpiry.Chain{server}, err
			}
			ca := certexpiry.Chain{Name: "etcd CA certificate", Certificates: server.Certificates[root:],
				Effect: effect, Remedy: "install the renewed CA: " + a.RenewCommand()}
			server.Certificates = server.Certificates[:root]
			return []certexpiry.Chain{server, ca}, nil
		}
		list = append(list, source{id: endpoint + a.Prefix + a.CA, remote: true, read: read})
	}
	if len(list) == 0 { // no certificate is used without TLS
		return nil
	}
	return append(list, source{id: "etcd client", read: func(context.Context) ([]certexpiry.Chain, error) {
		return []certexpiry.Chain{{Name: "etcd client certificate", Manual: migrations < 2, Effect: effect,
			Certificates: certexpiry.ClientChain(certexpiry.ParsePEM([]byte(a.Cert))),
			Remedy:       "install a new one (one director is enough): " + a.RenewCommand()}}, nil
	}})
}

// etcdCertificates makes a new connection, because the store's own one keeps its certificate for as long as it is open.
func etcdCertificates(ctx context.Context, endpoint *url.URL, a *storage.EtcdAccess) ([]*x509.Certificate, error) {
	var seen handshake
	cfg := seen.config(endpoint.Hostname())
	if pair, err := tls.X509KeyPair([]byte(a.Cert), []byte(a.Key)); err == nil { // or etcd logs a rejection
		cfg.Certificates = []tls.Certificate{pair}
	}
	address := endpoint.Host
	if endpoint.Port() == "" {
		address = net.JoinHostPort(endpoint.Hostname(), "443")
	}
	conn, err := (&tls.Dialer{NetDialer: ownaddr.Dialer(0), Config: cfg}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return seen.result(err)
}

func dashboardSources(self *local.Self) []source {
	path := filepath.Join(self.Dir, browser.File)
	st, err := os.Stat(path)
	if err != nil {
		return nil
	}
	read := func(context.Context) ([]certexpiry.Chain, error) {
		text, err := userfile.Setting.Read(path)
		if err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair(text, text) // without its key, the dashboard does not use the certificate
		return []certexpiry.Chain{{Name: "dashboard certificate", Effect: "browsers reject the dashboard",
			Certificates: certexpiry.ClientChain(certexpiry.Parse(pair.Certificate)),
			Remedy:       "replace " + path + ", or delete it to get a self-signed certificate; no restart is needed"}}, err
	}
	return []source{{id: fmt.Sprint(path, st.ModTime()), read: read}}
}

// notificationSources are the servers whose certificates are verified: HTTPS webhooks, and the mail server if it
// gets a password. Without roots, those of the host apply.
func notificationSources(self *local.Self, cfg *config.Config, roots []*x509.Certificate) (list []source) {
	if cfg == nil {
		return nil
	}
	add := func(kind, address string, ask func(context.Context) ([]*x509.Certificate, error)) {
		name, host := "certificate of the "+kind+" "+address, (&url.URL{Host: address}).Hostname()
		if slices.ContainsFunc(list, func(s source) bool { return s.id == name }) {
			return
		}
		list = append(list, source{id: name, remote: true, read: func(ctx context.Context) ([]certexpiry.Chain, error) {
			presented, err := ask(ctx)
			return []certexpiry.Chain{{Name: name, Certificates: certexpiry.ServerChain(presented, roots, host, self.Now()),
				Effect: "notifications cannot be delivered there",
				Remedy: "have the certificate renewed on that server, then run clusterctl notify test"}}, err
		}})
	}
	if g := cfg.Global; g.SMTPUser.V != "" && g.SMTPServer.V != "" && len(g.NotificationEmail) > 0 {
		address := g.SMTPServer.V
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(address, "25")
		}
		add("mail server", address,
			func(ctx context.Context) ([]*x509.Certificate, error) {
				return mailCertificates(ctx, address, g.SMTPHelo.V)
			})
	}
	for _, h := range cfg.Cluster.Webhooks {
		if h, err := webhook.Open(h, self.Gens.Policy); err == nil { // otherwise each delivery reports the error
			add("webhook at", h.Host(), func(ctx context.Context) ([]*x509.Certificate, error) {
				return webhook.ServerCertificates(ctx, h, self.Gens.Policy)
			})
		}
	}
	return list
}

// mailCertificates starts TLS and quits, without logging in.
func mailCertificates(ctx context.Context, address, helo string) ([]*x509.Certificate, error) {
	conn, err := ownaddr.Dialer(0).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var seen handshake
	host, port, _ := net.SplitHostPort(address)
	session, implicitTLS := conn, port == "465"
	if implicitTLS {
		session = tls.Client(conn, seen.config(host))
	}
	c, err := smtp.NewClient(session, host)
	if err != nil {
		return seen.result(err)
	}
	if helo == "" {
		helo, _ = os.Hostname()
	}
	if err = c.Hello(helo); err == nil && !implicitTLS {
		err = c.StartTLS(seen.config(host))
	}
	if err == nil {
		err = c.Quit()
	}
	return seen.result(err)
}

// handshake records a server's certificates. Nothing secret may be sent on its connection, which is not verified.
type handshake struct{ presented []*x509.Certificate }

func (h *handshake) config(host string) *tls.Config {
	return &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12, InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			h.presented = s.PeerCertificates
			return nil
		}}
}

// result ignores an error that came after the certificates.
func (h *handshake) result(err error) ([]*x509.Certificate, error) {
	if len(h.presented) > 0 {
		return h.presented, nil
	}
	return nil, err
}
