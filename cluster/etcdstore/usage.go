package etcdstore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/internal/base/ownaddr"
)

// usage is how much of its space quota an etcd member uses, in bytes.
type usage struct {
	inUse int64 // 0: unknown
	quota int64 // negative: etcd runs without a quota
}

func (u usage) overHalf() bool { return u.quota > 0 && u.inUse > u.quota/2 }

const (
	// defaultQuota is the default of etcd's --quota-backend-bytes.
	defaultQuota = 2 << 30
	// quotaLife is how long a quota from /metrics is reused. It changes only when etcd restarts.
	quotaLife = 5 * time.Minute
	// scrapePause follows a timeout of /metrics, because connection sync waits for each attempt.
	scrapePause = time.Minute
	// maxMetrics limits how much of /metrics is read. etcd sends about 200 kB.
	maxMetrics = 16 << 20

	metricInUse = "etcd_mvcc_db_total_size_in_use_in_bytes"
	metricQuota = "etcd_server_quota_backend_bytes"
)

// usageReader finds out an etcd member's usage without the root role.
//
// Maintenance.Status is the cheaper source, but it has no quota before etcd 3.6, and some releases
// (such as 3.6.0 to 3.6.11) allow it only for root. The member's /metrics page has both figures in
// every release and needs no role, but a proxy or --listen-client-http-urls can take it off the
// client URL.
type usageReader struct {
	access Access
	log    *slog.Logger

	scraped struct { // the quota that /metrics gave last
		endpoint string
		quota    int64
		at       time.Time
	}
	timedOutAt time.Time // when /metrics last timed out
	warned     string    // the last warning, which is not repeated
}

// read returns the usage of the member that c is connected to. It fails only if that member does
// not answer. If the member withholds a figure, read logs a warning and returns what is known.
func (r *usageReader) read(ctx context.Context, c *clientv3.Client) (usage, error) {
	endpoint := c.Endpoints()[0]
	st, refused := pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
	if refused != nil && (ctx.Err() != nil || timedOut(refused) || unreached(refused)) {
		return usage{}, refused
	}
	u := usage{inUse: st.GetDbSizeInUse(), quota: st.GetDbSizeQuota()}
	if u.quota != 0 {
		return u, nil
	}
	if last := r.scraped; refused == nil && last.endpoint == endpoint && time.Since(last.at) < quotaLife {
		if u.quota = last.quota; !u.overHalf() { // otherwise check whether the quota was raised
			return u, nil
		}
	}
	scraped, err := r.scrape(ctx, endpoint)
	if err == nil {
		r.scraped.endpoint, r.scraped.quota, r.scraped.at = endpoint, scraped.quota, time.Now()
		r.warned = ""
		return scraped, nil
	}
	if refused != nil {
		r.warn("cannot read etcd's database size, so connection sync cannot tell when to pause and could "+
			"fill up etcd",
			"status", explain(refused), "metrics", err)
		return usage{}, nil
	}
	if u.quota = r.scraped.quota; r.scraped.endpoint != endpoint {
		u.quota = defaultQuota
		r.warn("cannot read etcd's quota; assuming the default of 2 GiB", "metrics", err)
	}
	return u, nil
}

func (r *usageReader) warn(message string, args ...any) {
	if r.warned != message {
		r.warned = message
		r.log.Warn(message, append(args, "next", "make /metrics available on etcd's client URLs")...)
	}
}

// scrape reads the usage from an endpoint's /metrics page. It does not send the etcd password.
func (r *usageReader) scrape(ctx context.Context, endpoint string) (usage, error) {
	if time.Since(r.timedOutAt) < scrapePause {
		return usage{}, fmt.Errorf("%s/metrics: %w", endpoint, context.DeadlineExceeded)
	}
	defer func() {
		if ctx.Err() != nil {
			r.timedOutAt = time.Now()
		}
	}()
	tlsConfig, err := r.access.tls()
	if err != nil {
		return usage{}, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint+"/metrics", nil)
	if err != nil {
		return usage{}, err
	}
	// A transport follows no redirects. Without keep-alive, a director keeps only one connection to etcd.
	transport := http.Transport{DialContext: ownaddr.Dialer(0).DialContext, TLSClientConfig: tlsConfig, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return usage{}, fmt.Errorf("%s: %w", req.URL, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return usage{}, fmt.Errorf("%s: HTTP status %d", req.URL, resp.StatusCode)
	}
	u, err := parseUsage(io.LimitReader(resp.Body, maxMetrics))
	if err != nil {
		return usage{}, fmt.Errorf("%s: %w", req.URL, err)
	}
	return u, nil
}

// parseUsage picks the two gauges, which have no labels, out of the Prometheus text format.
func parseUsage(r io.Reader) (u usage, err error) {
	gauges := map[string]*int64{metricInUse: &u.inUse, metricQuota: &u.quota}
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if gauge := gauges[name]; gauge != nil {
			value, err := strconv.ParseFloat(text, 64)
			if err != nil || math.IsNaN(value) || math.Abs(value) >= math.MaxInt64 {
				return usage{}, fmt.Errorf("%s has the invalid value %.40q", name, text)
			}
			*gauge = int64(value)
		}
	}
	if err := lines.Err(); err != nil {
		return usage{}, err
	}
	if u.inUse <= 0 || u.quota == 0 { // a gRPC proxy serves its own metrics, in which both are 0
		return usage{}, errors.New("no value for " + metricInUse + " or " + metricQuota)
	}
	return u, nil
}
