package etcdstore

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// WithCredentials returns the access to the same data with the endpoints, CA, certificate and password of from.
func (a *Access) WithCredentials(from *Access) *Access {
	with := *a
	with.Endpoints, with.CA, with.Cert, with.Key = from.Endpoints, from.CA, from.Cert, from.Key
	with.User, with.Password = from.User, from.Password
	return &with
}

// SetCredentials saves the credentials of from in this member's copy. They take effect when the store is opened again.
// It needs no quorum, and changes nothing unless they lead to this cluster's data in the same etcd.
func (s *Store) SetCredentials(ctx context.Context, from *Access) error {
	next := s.access.WithCredentials(from)
	s.mu.Lock()
	rev := s.At.Rev
	s.mu.Unlock()
	if err := next.reachesData(ctx, rev); err != nil {
		return err
	}
	s.saving.Lock()
	defer s.saving.Unlock()
	if s.ctx.Err() != nil { // its successor owns the copy
		return errors.New("the store was closed meanwhile; try again")
	}
	if err := s.writeCopy(*next); err != nil {
		return fmt.Errorf("cannot save the credentials: %w", err)
	}
	s.saved = *next
	return nil
}

// reachesData checks that a can read and write the cluster's data, and that etcd has at least that revision.
func (a *Access) reachesData(ctx context.Context, rev int64) error {
	if err := a.Check(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	c, err := a.dial(ctx)
	if err != nil {
		return a.unusable(err)
	}
	defer func() { _ = c.Close() }()
	// etcd checks the permissions for both branches, although it runs only the first.
	resp, err := c.Txn(clientv3.WithRequireLeader(ctx)).Then(clientv3.OpGet(a.Prefix+keyHead, clientv3.WithKeysOnly())).
		Else(clientv3.OpDelete(a.Prefix + "try")).Commit()
	at := strings.Join(a.Endpoints, ", ")
	switch {
	case err != nil:
		return a.unusable(err)
	case resp.Header.GetClusterId() != a.EtcdID:
		return fmt.Errorf("etcd at %s is not the one that has this cluster's data: its cluster id is %x, expected %x",
			at, resp.Header.GetClusterId(), a.EtcdID)
	case len(rangeOf(resp.Responses[0])) == 0:
		return fmt.Errorf("etcd at %s holds no data for this cluster under %s", at, a.Prefix)
	case resp.Header.GetRevision() < rev:
		return fmt.Errorf("etcd at %s has older data than this director: revision %d, expected at least %d", at,
			resp.Header.GetRevision(), rev)
	}
	return nil
}

// RenewCommand returns the command that replaces these credentials, with FILE for each file name.
func (a *Access) RenewCommand() string {
	words := []string{"clusterctl", "migrate", "--to", "etcd", "--etcd", strings.Join(a.Endpoints, ",")}
	if a.CA != "" {
		words = append(words, "--etcd-ca", "FILE")
	}
	if a.Cert != "" {
		words = append(words, "--etcd-cert", "FILE", "--etcd-key", "FILE")
	}
	if a.User != "" {
		words = append(words, "--etcd-user", a.User)
	}
	if parent, _ := path.Split(strings.TrimSuffix(a.Prefix, "/")); parent != "/quorate/" {
		words = append(words, "--etcd-prefix", parent)
	}
	return shellescape.QuoteCommand(words)
}

// credentialFault returns what is known to be wrong with the credentials after a request has failed with err, or "".
// gRPC reduces a failed handshake to text, and TLS 1.3 may show it as a closed connection, so the dates decide.
func (a *Access) credentialFault(err error) string {
	if errors.Is(rpctypes.Error(err), rpctypes.ErrAuthFailed) {
		return fmt.Sprintf("etcd rejects the password of the user %q", a.User)
	}
	const date = "2006-01-02 15:04 UTC"
	now := time.Now()
	if ends := expiries(a.Cert); len(ends) > 0 && now.After(ends[0]) {
		return "the client certificate expired on " + ends[0].UTC().Format(date)
	}
	if ends := expiries(a.CA); len(ends) > 0 {
		if last := slices.MaxFunc(ends, time.Time.Compare); now.After(last) {
			return "the CA certificate expired on " + last.UTC().Format(date)
		}
	}
	return ""
}

// expiries returns the end date of each certificate in a PEM text.
func expiries(text string) (ends []time.Time) {
	for _, cert := range certificatesIn(text) {
		ends = append(ends, cert.NotAfter)
	}
	return ends
}

func certificatesIn(text string) (certs []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			certs = append(certs, cert)
		}
	}
	return certs
}

// foreignIssuer names the issuer of the client's chain unless it is one of a.CA. etcd may trust it all the same.
func (a *Access) foreignIssuer() string {
	chain, roots := certificatesIn(a.Cert), certificatesIn(a.CA)
	if len(chain) == 0 || len(roots) == 0 {
		return ""
	}
	for _, cert := range chain {
		if slices.ContainsFunc(roots, func(root *x509.Certificate) bool { return cert.CheckSignatureFrom(root) == nil }) {
			return ""
		}
	}
	return chain[len(chain)-1].Issuer.String()
}

// diagnose returns why requests fail with err, and the remedy if the credentials are the cause.
func (a *Access) diagnose(err error) (why, todo string) {
	fault := ""
	if err != nil && !errors.As(err, new(*wrongError)) {
		fault = a.credentialFault(err)
	}
	if fault == "" {
		return explain(err), ""
	}
	return fault + " (" + explain(err) + ")", "install new credentials as root on the director: " + a.RenewCommand()
}
