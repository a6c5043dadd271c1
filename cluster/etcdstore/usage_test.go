package etcdstore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"quorate/cluster/etcdstore/etcdtest"
)

var testedVersions = map[string]string{"Oldest": "", "RootStatus": etcdtest.RootStatus,
	"Current": etcdtest.Current}

// checkPermissions fails if etcd denied any call other than Status. It reads etcd's own counters, so
// it also catches calls whose errors the store ignores.
func (l *lab) checkPermissions() {
	l.t.Helper()
	a := l.access()
	tlsConfig, err := a.tls()
	if err != nil {
		l.t.Fatal(err)
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true}}
	counters := 0
	for _, endpoint := range a.Endpoints {
		resp, err := client.Get(endpoint + "/metrics")
		if err != nil {
			l.t.Fatal(err)
		}
		page, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			l.t.Fatal(err)
		}
		for line := range strings.Lines(string(page)) {
			if !strings.HasPrefix(line, "grpc_server_handled_total{") {
				continue
			}
			counters++
			if strings.Contains(line, `grpc_code="PermissionDenied"`) && !strings.HasSuffix(line, " 0\n") &&
				!strings.Contains(line, `grpc_method="Status"`) {
				l.t.Errorf("etcd denied a call to the documented user: %s", line)
			}
		}
	}
	if counters == 0 {
		l.t.Error("etcd has no gRPC counters")
	}
}

func readUsage(t *testing.T, r *usageReader) (usage, error) {
	t.Helper()
	c, err := r.access.dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	return r.read(ctxT(t), c)
}

// The documented user learns the real quota from every version: the default, a larger one, or none.
func TestUsage(t *testing.T) {
	t.Parallel()
	for name, version := range testedVersions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for flag, want := range map[int]int64{0: defaultQuota, 3 << 29: 3 << 29, -1: -1} {
				l := &lab{t: t, etcd: etcdtest.Start(t, etcdtest.Config{Version: version, Auth: true,
					ByCert: true, Prefix: prefix, Quota: flag})}
				var log bytes.Buffer
				u, err := readUsage(t, &usageReader{access: l.access(), log: slog.New(slog.NewTextHandler(&log, nil))})
				if err != nil || u.quota != want || u.inUse <= 0 || u.overHalf() || log.Len() > 0 {
					t.Errorf("--quota-backend-bytes=%d: %+v, %v, want quota %d\n%s", flag, u, err, want, &log)
				}
				l.etcd.Kill(0)
			}
		})
	}
}

// statusServer is an etcd that answers only Maintenance.Status.
type statusServer struct {
	pb.UnimplementedMaintenanceServer
	inUse int64
	err   error
}

func (s *statusServer) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{DbSizeInUse: s.inUse}, s.err
}

// TestUsageSources covers an etcd that withholds a figure, for example behind a proxy.
func TestUsageSources(t *testing.T) {
	t.Parallel()
	page := func(inUse, quota string) string {
		return fmt.Sprintf("# HELP %[1]s Size.\n%[1]s %s\n%s %s\n", metricInUse, inUse, metricQuota, quota)
	}
	denied := rpctypes.ErrGRPCPermissionDenied
	for name, c := range map[string]struct {
		inUse   int64
		err     error
		metrics string // empty: 404
		want    usage
		scrapes int32 // in two reads
		warning string
	}{
		"quota is cached":         {100, nil, page("100", "8.589934592e+09"), usage{100, 8 << 30}, 1, ""},
		"not cached while paused": {600, nil, page("600", "1000"), usage{600, 1000}, 2, ""},
		"status denied":           {0, denied, page("100", "1000"), usage{100, 1000}, 2, ""},
		"no metrics":              {100, nil, "", usage{100, defaultQuota}, 2, "assuming the default"},
		"metrics of a proxy":      {100, nil, page("0", "0"), usage{100, defaultQuota}, 2, "no value for"},
		"invalid metrics":         {100, nil, page("1", "+Inf"), usage{100, defaultQuota}, 2, "invalid value"},
		"neither":                 {0, denied, "", usage{}, 2, "cannot tell when to pause"},
		"no leader":               {0, rpctypes.ErrGRPCNoLeader, page("1", "9"), usage{}, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rpc := grpc.NewServer()
			pb.RegisterMaintenanceServer(rpc, &statusServer{inUse: c.inUse, err: c.err})
			var scrapes atomic.Int32
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/metrics" {
					rpc.ServeHTTP(w, r)
					return
				}
				if scrapes.Add(1); c.metrics == "" {
					w.WriteHeader(http.StatusNotFound)
				}
				_, _ = io.WriteString(w, c.metrics)
			}))
			server.Config.Protocols = new(http.Protocols)
			server.Config.Protocols.SetHTTP1(true)
			server.Config.Protocols.SetUnencryptedHTTP2(true)
			server.Start()
			defer server.Close()
			var log bytes.Buffer
			r := &usageReader{access: Access{Endpoints: []string{server.URL}},
				log: slog.New(slog.NewTextHandler(&log, nil))}
			for range 2 {
				if u, err := readUsage(t, r); u != c.want || (err != nil) != (c.scrapes == 0) {
					t.Errorf("got %+v, %v, want %+v", u, err, c.want)
				}
			}
			if n := scrapes.Load(); n != c.scrapes {
				t.Errorf("%d scrapes, want %d", n, c.scrapes)
			}
			if !strings.Contains(log.String(), c.warning) ||
				strings.Count(log.String(), "\n") != min(len(c.warning), 1) {
				t.Errorf("want the warning %q once, got:\n%s", c.warning, &log)
			}
		})
	}
}

// A /metrics page that hangs must not delay connection sync at every check.
func TestScrapePausesAfterTimeout(t *testing.T) {
	t.Parallel()
	ctx, expire := context.WithCancel(t.Context())
	defer expire()
	var scrapes atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if scrapes.Add(1) == 1 {
			expire()
			<-r.Context().Done()
		}
	}))
	defer server.Close()
	r := &usageReader{}
	for _, ctx := range []context.Context{ctx, t.Context()} {
		if _, err := r.scrape(ctx, server.URL); err == nil || scrapes.Load() != 1 {
			t.Errorf("%d scrapes, %v", scrapes.Load(), err)
		}
	}
}

// A user who can write but not read is refused before a cluster depends on that user. After a
// migration has been committed, it would be too late.
func TestPrepareNeedsRead(t *testing.T) {
	t.Parallel()
	l := &lab{t: t, etcd: etcdtest.Start(t, etcdtest.Config{Auth: true, ByCert: true, Prefix: prefix})}
	if _, err := l.etcd.Client().RoleGrantPermission(ctxT(t), "quorate", prefix,
		clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermWrite)); err != nil {
		t.Fatal(err)
	}
	a := l.access()
	err := a.Prepare(t.Context())
	if err == nil || !strings.Contains(err.Error(), "needs the readwrite permission for the prefix "+prefix) {
		t.Errorf("got %v", err)
	}
}
