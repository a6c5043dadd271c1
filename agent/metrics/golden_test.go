package metrics

import (
	"context"
	"flag"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/procfs"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/stranded"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/announce"
)

var rewrite = flag.Bool("rewrite", false, "write what the tests expect")

// golden compares a text with a file.
func golden(t *testing.T, path, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got; -rewrite if that is meant)\n%s", path, diff)
	}
}

// director is one in the middle of its life.
func director() *Exporter {
	at := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	d1 := cluster.Member{ID: 1, Name: "d1", Address: "192.168.2.210:8377"}
	st := api.NodeStatus{Name: "d1", Address: d1.Address, Version: "v1.2.3", Started: at,
		Cluster: api.ClusterInfo{Name: "edge"},
		Generation: api.GenerationStatus{
			Committed: 8,
			Saved:     8,
			Trial:     &cluster.Trial{Before: cluster.Pointer{Number: 7}},
		},
		Workers: []api.WorkerStatus{
			{Worker: "vrrp", Alive: true, Applied: 8, Late: 1500 * time.Microsecond, ARPs: 15,
				Spare: 900 * time.Millisecond},
			{Worker: "checker", Applied: 7, Restarts: 2, Error: "no interface eth7"},
		},
		BGP: &announce.Status{
			Sessions: []announce.Session{{Neighbor: netip.MustParseAddr("192.168.2.1"), Up: true, Sent: 1, Flaps: 2,
				Ignored: 7, BFD: "up"}},
			Routes: []announce.RouteStatus{{VIP: netip.MustParseAddr("198.51.100.10"), State: announce.Active,
				Announced: true}}},
		VIPPackets: map[string]float64{"198.51.100.10": 1200},
		Instances: []node.InstanceStatus{
			{Name: "VI_1", Interface: "eth0", VRID: 51, State: "MASTER", Since: at, Base: 100, Priority: 90,
				VIPs: []string{"192.168.2.240", "192.168.2.241"}, Excluded: []string{"192.168.2.241"},
				AdvertsSent: 77, AdvertsReceived: 3, BecameMaster: 2, ReleasedMaster: 1, ZeroSent: 1,
				Rejected: map[string]uint64{"auth": 4, "ttl": 5},
				Transitions: []node.Transitions{
					{To: "MASTER", Reason: "master-down", Count: 2},
					{To: "BACKUP", Reason: "order", Count: 1},
				}},
			{Name: "VI_6", Interface: "eth0", VRID: 61, State: "BACKUP", Since: at, Base: 100, Priority: 100,
				Master: netip.MustParseAddr("fe80::2"), VIPs: []string{"fd00::100"}},
		},
		Trackers: []node.TrackerStatus{
			{Kind: "script", Name: "nginx", Health: "bad", Exit: 7},
			{Kind: "file", Name: "load", Health: "good"},
			{Kind: "script", Name: "new", Health: "unknown"},
		},
		Counts: node.ServiceCounts{
			All:  3,
			Here: node.ServiceTally{Services: 2, Partly: 1},
			Away: node.ServiceTally{Services: 1, Dead: 1},
		},
		Conditions: []node.Condition{
			{Kind: node.EventVRRPConflict, Subject: "VI_1"},
			{Kind: node.EventVRRPConflict, Subject: "VI_6"},
			{Kind: node.EventServiceAddress, Critical: true},
			{Kind: node.EventWorkerRoot, Remark: true},
		},
		Repairs: map[string]int{"address": 2},
		Drains: []stranded.Drain{{Instance: "VI_1", Phase: stranded.Owning, Connections: 5},
			{Instance: "VI_6", Phase: stranded.Finishing, Connections: 37}},
		Store: cluster.Status{
			Self:      d1,
			Members:   []cluster.Member{d1, {ID: 2, Name: "d2"}},
			Leader:    1,
			Term:      9,
			Commit:    101,
			Applied:   100,
			HasQuorum: true,
		},
	}
	web := func(name string, up bool, misses uint32) node.RealServerStatus {
		return node.RealServerStatus{
			Server: name,
			Weight: 3,
			Up:     up,
			Took:   12 * time.Millisecond,
			Misses: misses,
			Kernel: &node.KernelServer{
				Weight:   3,
				Active:   12,
				Inactive: 4,
				Stats: ipvs.Stats{Traffic: ipvs.Traffic{
					Conns: 900, PacketsIn: 5000, BytesIn: 640000}},
			},
		}
	}
	page := node.ServicePage{Services: []node.ServiceDetail{
		{ServiceStatus: node.ServiceStatus{Service: "tcp 192.168.2.240:80", Up: 1, Total: 2, At: node.Here,
			Servers: []node.RealServerStatus{
				web("192.168.2.221:80", true, 0),
				web("192.168.2.222:80", false, 8),
			}}},
		{
			ServiceStatus: node.ServiceStatus{
				Service:   "tcp 192.168.2.250:80",
				Total:     1,
				At:        node.Away,
				Suspended: true,
				Servers:   []node.RealServerStatus{{Server: "192.168.2.221:81", Up: true}},
			},
		}}}
	return &Exporter{Node: func() api.NodeStatus { return st },
		Flows: func() api.Flows {
			return api.Flows{
				Joined:   true,
				Conns:    12,
				Rev:      9,
				Injected: 7,
				Dropped:  map[string]uint64{"no \"room\"\n\\": 3},
				VIPs: []api.FlowsVIP{{VIP: netip.MustParseAddr("192.168.2.240"), Here: true, Conns: 5},
					{VIP: netip.MustParseAddr("fd00::100"), Conns: 7}},
			}
		},
		Services: func(context.Context, node.ServiceQuery) (node.ServicePage, error) { return page, nil },
		Events: func() map[node.EventKind]uint64 {
			return map[node.EventKind]uint64{node.EventVRRPMaster: 2}
		},
		Publish: func(string, []byte) error { return nil }}
}

func scrape(t *testing.T, e *Exporter, query string) string {
	t.Helper()
	f, err := e.Serve(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics"+query, nil))
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	f.(func(http.ResponseWriter))(w)
	if w.Code != http.StatusOK {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	return w.Body.String()
}

// TestGolden shows all that Prometheus reads of one director.
func TestGolden(t *testing.T) {
	e := director()
	if err := e.Tell("d1", e.Node().Instances, 1); err != nil {
		t.Fatal(err)
	}
	golden(t, "testdata/director.txt", scrape(t, e, ""))
}

// TestCompat shows the names that dashboards for other exporters ask for.
func TestCompat(t *testing.T) {
	only := func(text, prefix string) string {
		var b strings.Builder
		for line := range strings.Lines(text) {
			if strings.Contains(line, prefix) {
				b.WriteString(line)
			}
		}
		return b.String()
	}
	golden(t, "testdata/keepalived.txt", only(scrape(t, director(), "?compat=keepalived"), "keepalived_"))

	v := View{Compat: Compat{NodeExporter: true, IPVS: &procfs.IPVSStats{Connections: 7, IncomingBytes: 900},
		Backends: []procfs.IPVSBackendStatus{
			{
				LocalAddress:  net.IPv4(192, 168, 2, 240),
				LocalPort:     80,
				RemoteAddress: net.IPv4(192, 168, 2, 221),
				RemotePort:    80,
				Proto:         "TCP",
				ActiveConn:    5,
				InactConn:     2,
				Weight:        3,
			},
			{LocalMark: "00000005", RemoteAddress: net.IPv4(192, 168, 2, 221), Proto: "FWM"}}}}
	golden(t, "testdata/node_exporter.txt", only(text(t, v), "node_ipvs"))

	for _, q := range []string{"?compat=zabbix", "?servers=-1", "?servers=x"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics"+q, nil)
		if _, err := director().Serve(r); err == nil {
			t.Errorf("%s is answered", q)
		}
	}
}

// TestBounds: a director with very many services has few series, says what is left out, and those
// that are not well have theirs.
func TestBounds(t *testing.T) {
	const all = 5000
	e := director()
	st := e.Node()
	st.Counts = node.ServiceCounts{All: all}
	e.Node = func() api.NodeStatus { return st }
	e.Services = func(_ context.Context, q node.ServiceQuery) (p node.ServicePage, err error) {
		for n := range all {
			name := "tcp " + netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}), 80).
				String()
			down := n == all-1
			if q.After != "" && node.CompareServices(name, q.After) <= 0 || q.Down && !down {
				continue
			}
			if p.More = len(p.Services) == 100; p.More {
				break
			}
			p.Services = append(
				p.Services,
				node.ServiceDetail{ServiceStatus: node.ServiceStatus{Service: name,
					Servers: []node.RealServerStatus{{Server: "a", Up: !down}, {Server: "b", Up: true}}}},
			)
		}
		return p, nil
	}
	got := scrape(t, e, "")
	if n := strings.Count(got, "\nquorate_real_server_up{"); n != usualServers {
		t.Errorf("%d real servers have series, want %d", n, usualServers)
	}
	for _, want := range []string{`quorate_left_out{what="services"} 4500`,
		`quorate_real_server_up{server="a",service="tcp 10.0.19.135:80"} 0`} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	if got := scrape(t, e, "?servers=0"); strings.Contains(got, "real_server_up") {
		t.Error("?servers=0 does not keep them away")
	}
	if n := strings.Count(scrape(t, e, "?servers=20000"), "\nquorate_real_server_up{"); n != 2*all {
		t.Errorf("%d real servers have series, want all", n)
	}
}

func text(t *testing.T, v View) string {
	t.Helper()
	w := httptest.NewRecorder()
	serve(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil), v)
	return w.Body.String()
}
