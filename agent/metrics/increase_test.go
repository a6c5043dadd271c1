package metrics

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorate/api"
	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/announce"
)

// countedOnce returns an exporter with one instance and one real server. If counted is set, each
// counter has counted its first event. Otherwise the director has just started, or a push has just
// added the instance and the server, which is neither checked nor in the kernel's table yet.
func countedOnce(counted bool) *Exporter {
	st := api.NodeStatus{BGP: &announce.Status{Sessions: []announce.Session{{}}},
		Name: "d2", Counts: node.ServiceCounts{All: 1},
		Workers:   []api.WorkerStatus{{Worker: "vrrp", Alive: true}},
		Instances: []node.InstanceStatus{{Name: "VI_1", State: "BACKUP"}}}
	server, flows, events := node.RealServerStatus{Server: "rs1", Up: true, Detail: node.NotChecked}, api.Flows{},
		map[node.EventKind]uint64{}
	if counted {
		in := &st.Instances[0]
		in.State, in.BecameMaster, in.Rejected = "MASTER", 1, map[string]uint64{"auth": 1}
		in.Transitions = []node.Transitions{{To: "MASTER", Reason: "master-down", Count: 1}}
		st.Repairs, events[node.EventVRRPMaster] = map[string]int{"route": 1}, 1
		flows.Dropped = map[string]uint64{"the connection table is full": 1}
		server.Took, server.Misses = 1, 1
		server.Kernel = &node.KernelServer{Stats: ipvs.Stats{Traffic: ipvs.Traffic{Conns: 1, BytesIn: 1, PacketsIn: 1}}}
	}
	return &Exporter{Node: func() api.NodeStatus { return st }, Flows: func() api.Flows { return flows },
		Events: func() map[node.EventKind]uint64 { return events },
		Services: func(context.Context, node.ServiceQuery) (node.ServicePage, error) {
			return node.ServicePage{Services: []node.ServiceDetail{{Fronts: []node.KernelService{{}},
				ServiceStatus: node.ServiceStatus{Service: "web", Up: 1, Total: 1,
					Servers: []node.RealServerStatus{server}}}}}, nil
		}}
}

// counters returns the value of each counter series in a scrape.
func counters(t *testing.T, e *Exporter) map[string]string {
	series := map[string]string{}
	for line := range strings.Lines(scrape(t, e, "?compat=keepalived")) {
		if cut := strings.LastIndex(line, " "); line[0] != '#' &&
			described[line[:strings.IndexAny(line, "{ ")]].ValueType == counter {
			series[line[:cut]] = strings.TrimSpace(line[cut:])
		}
	}
	return series
}

func TestEveryCounterStartsAtZero(t *testing.T) {
	before := counters(t, countedOnce(false))
	for series := range counters(t, countedOnce(true)) {
		if before[series] != "0" {
			t.Errorf("%s is %q before its first event", series, before[series])
		}
	}
	for _, f := range slices.Concat(own, keepalived) {
		if f.kind == counter && !slices.ContainsFunc(slices.Collect(maps.Keys(before)),
			func(series string) bool { return strings.HasPrefix(series, f.name) }) {
			t.Errorf("%s has no series before its first event", f.name)
		}
	}
}

// promtool evaluates increase() and the shipped rules over real scrapes: five minutes before the first
// event, and five minutes after it.
func TestIncreaseSeesTheFirstEvent(t *testing.T) {
	testenv.Need(t, "promtool")
	before, after := counters(t, countedOnce(false)), counters(t, countedOnce(true))
	var input, queries []any
	expect := func(expr string) {
		queries = append(queries, map[string]any{"expr": "count(" + expr + ")", "eval_time": "9m",
			"exp_samples": []any{map[string]any{"labels": "{}", "value": 1}}})
	}
	for series, value := range after {
		if value == "0" {
			continue
		}
		first := "_x20"
		if v, ok := before[series]; ok {
			first = v + "x19"
		}
		values := fmt.Sprintf("%s %sx20", first, value)
		if strings.HasPrefix(series, "quorate_vrrp_became_master_total") {
			values = first + " 1 2 3 4x17" // the rule needs more than three takeovers
			expect(`ALERTS{alertname="QuorateFlapping",alertstate="firing"}`)
		}
		input = append(input, map[string]string{"series": series, "values": values})
		expect("increase(" + series + "[8m]) >= 1")
	}
	if len(input) < 10 {
		t.Fatalf("only %d counters have counted", len(input))
	}
	rules, err := filepath.Abs("../../deploy/prometheus/quorate.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	b, err := json.Marshal(map[string]any{"rule_files": []string{rules}, "evaluation_interval": "15s",
		"tests": []any{map[string]any{"interval": "15s", "input_series": input, "promql_expr_test": queries}}})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestRemovedServerKeepsItsCounters(t *testing.T) {
	e := countedOnce(true)
	scrape(t, e, "")
	e.Services = countedOnce(false).Services
	if got := counters(t, e)[`quorate_real_server_connections_total{server="rs1",service="web"}`]; got != "1" {
		t.Errorf("the counter is %q while the server is out of the table, want 1", got)
	}
}

func TestServiceLargerThanTheLimit(t *testing.T) {
	s := node.ServiceStatus{Service: "web", Total: 1500, Up: 1200}
	for k := range s.Total {
		s.Servers = append(s.Servers, node.RealServerStatus{Server: fmt.Sprint("rs", k), Up: k < s.Up})
	}
	e := countedOnce(false)
	e.Services = func(context.Context, node.ServiceQuery) (node.ServicePage, error) {
		return node.ServicePage{Services: []node.ServiceDetail{{ServiceStatus: s}}}, nil
	}
	got := scrape(t, e, "")
	for _, want := range []string{`quorate_service_real_servers{service="web",state="down"} 300`,
		`quorate_real_server_up{server="rs1499",service="web"} 0`, `quorate_left_out{what="real_servers"} 500`} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
}
