package etcdstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"quorate/internal/base/ownaddr"
)

// Access is how a cluster's members reach their etcd, and the secret that seals what they keep
// there. Nobody but members may have it.
type Access struct {
	Endpoints []string `json:"endpoints"`      // https://HOST:2379, as etcdctl takes them
	CA        string   `json:"ca,omitempty"`   // PEM; empty: the authorities that the host trusts
	Cert      string   `json:"cert,omitempty"` // PEM, for an etcd that wants client certificates
	Key       string   `json:"key,omitempty"`
	User      string   `json:"user,omitempty"`
	Password  string   `json:"password,omitempty"`
	Prefix    string   `json:"prefix"` // of all keys of this cluster; nobody else writes there

	// EtcdID is the cluster id of the etcd. It changes when the etcd is set up anew.
	EtcdID uint64 `json:"etcd_id,string,omitempty"`
	Epoch  uint32 `json:"epoch,omitempty"`  // counts the secrets, see secret
	Secret []byte `json:"secret,omitempty"` // of that epoch
	Seen   uint64 `json:"seen,omitempty"`   // the log had so many entries when this was written
}

// Check says what is wrong with what an operator has given.
func (a *Access) Check() error {
	if len(a.Endpoints) == 0 {
		return errors.New("no etcd endpoint is given")
	}
	for _, e := range a.Endpoints {
		u, err := url.Parse(e)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.Path != "" {
			return fmt.Errorf("etcd endpoint %q must have the form https://HOST:PORT", e)
		}
		ip := net.ParseIP(u.Hostname())
		if u.Scheme == "http" && u.Hostname() != "localhost" && !ip.IsLoopback() &&
			(a.Password != "" || a.Cert != "") {
			return fmt.Errorf("etcd endpoint %q is unencrypted; a password or certificate requires https", e)
		}
	}
	if (a.Cert == "") != (a.Key == "") {
		return errors.New("a client certificate and its key must be given together")
	}
	_, err := a.tls()
	return err
}

func (a *Access) tls() (*tls.Config, error) {
	if !slices.ContainsFunc(a.Endpoints, func(e string) bool { return strings.HasPrefix(e, "https://") }) {
		return nil, nil //nolint:nilnil // no TLS is no mistake
	}
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.CA != "" {
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(a.CA)) {
			return nil, errors.New("the CA file holds no PEM certificate")
		}
	}
	if a.Cert != "" {
		pair, err := tls.X509KeyPair([]byte(a.Cert), []byte(a.Key))
		if err != nil {
			return nil, fmt.Errorf("cannot use the etcd client certificate: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

const (
	// attemptTime is how long one request may take. It is ample: an etcd with too much to do gets
	// more of it if requests are repeated, and a lost connection ends them earlier.
	attemptTime = 4 * time.Second
	// requestTime bounds requests whose caller sets no earlier deadline.
	requestTime = 5 * time.Second
)

// oneConnection is to one member of the etcd, where the client would have one to each: a fleet of
// directors costs the etcd a third. See next.
const oneConnection = `{"loadBalancingConfig": [{"pick_first": {}}]}`

// dial makes a client. With a user it needs an answer of the etcd, else it returns at once.
func (a *Access) dial(ctx context.Context) (*clientv3.Client, error) {
	t, err := a.tls()
	if err != nil {
		return nil, err
	}
	again := backoff.DefaultConfig
	again.BaseDelay, again.MaxDelay = 100*time.Millisecond, attemptTime // not two minutes after an outage
	again.Jitter = 0.5
	unary := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
		ask grpc.UnaryInvoker,
		opts ...grpc.CallOption) error { // fail with what keeps it from connecting
		return ask(ctx, method, req, reply, cc, append(opts, grpc.WaitForReady(false))...)
	}
	options := []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithDisableServiceConfig(),
		grpc.WithDefaultServiceConfig(oneConnection),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: again, MinConnectTimeout: requestTime})}
	if !slices.ContainsFunc(a.Endpoints, needsDefaultDialer) {
		options = append(options, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return ownaddr.Dialer(0).DialContext(ctx, "tcp", address)
		}))
	}
	return clientv3.New(clientv3.Config{Endpoints: a.Endpoints, TLS: t, Username: a.User,
		Password: a.Password, Context: ctx, Logger: zap.NewNop(), DialTimeout: requestTime,
		DialKeepAliveTime: 20 * time.Second, DialKeepAliveTimeout: 2 * attemptTime, DialOptions: options})
}

// needsDefaultDialer reports whether an endpoint is a Unix socket, or is reached through the environment's HTTPS_PROXY.
// gRPC supports those only with its own dialer.
func needsDefaultDialer(endpoint string) bool {
	host := strings.TrimPrefix(strings.TrimPrefix(endpoint, "https://"), "http://")
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: host}})
	return proxy != nil || strings.HasPrefix(endpoint, "unix")
}

func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
}

// unreached says that the member of the etcd is gone, or cut off from the others.
func unreached(err error) bool {
	return status.Code(err) == codes.Unavailable || errors.Is(err, rpctypes.ErrNoLeader)
}
