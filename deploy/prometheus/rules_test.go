package prometheus

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// healthy are the series of each director, with a value every 15 s, while d1 owns VI_1 and serves
// 192.0.2.80. What begins with "owner" is 1 there and 0 elsewhere, "backup" the reverse.
const healthy = `
up{} 1
quorate_members{} 3
quorate_has_quorum{} 1
quorate_generation_drift{} 0
quorate_worker_up{worker="vrrp"} 1
quorate_worker_up{worker="checker"} 1
quorate_worker_lateness_seconds{worker="vrrp"} 0.001
quorate_vrrp_state{vrrp_instance="VI_1",state="master"} owner
quorate_vrrp_state{vrrp_instance="VI_1",state="backup"} backup
quorate_vrrp_state{vrrp_instance="VI_1",state="fault"} 0
quorate_vrrp_priority{vrrp_instance="VI_1"} 100
quorate_vrrp_owners{vrrp_instance="VI_1"} 1
quorate_vrrp_two_owners_seconds_total{vrrp_instance="VI_1"} 0
quorate_vrrp_became_master_total{vrrp_instance="VI_1"} owner
quorate_bgp_route_announced{vip="198.51.100.10"} 1
quorate_bgp_session_up{neighbor="192.0.2.254"} 1
quorate_bgp_bfd_up{neighbor="192.0.2.254"} 1
quorate_bgp_session_flaps_total{neighbor="192.0.2.254"} 0
quorate_service_quorum_lost{service="tcp 192.0.2.80:80"} 0
quorate_service_served{service="tcp 192.0.2.80:80"} owner
quorate_real_server_up{service="tcp 192.0.2.80:80",server="192.0.2.91:80"} 1
`

// change gives the series that have all words, or a new one, other values: "1x39 0x20" is 1 until
// 9m45s and 0 from then on.
type change struct{ words, values string }

// TestRules has promtool play what happens: each alert fires when it should, alone, and is silent
// else.
func TestRules(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Need(t, "promtool")
	tested := map[string]bool{}
	var tests []any
	for _, c := range []struct {
		name    string
		at      string
		fires   string
		changes []change
	}{
		{"all is well", "14m", "", nil},
		{"an address moves between two scrapes", "10m", "", []change{{"vrrp_state d1 master", "1x39 1 0x19"},
			{"vrrp_state d2 master", "0x39 1x20"}}},
		{"two directors say that they are owner", "10m", "QuorateTwoOwners QuorateTwoOwnersSeen",
			[]change{{"vrrp_state d2 master", "0x39 1x20"}, {"vrrp_owners", "1x39 2x20"},
				{"two_owners_seconds", "0x39 4x20"}}},
		{"two owners that do not reach each other", "11m", "QuorateTwoOwners",
			[]change{{"vrrp_state d2 master", "0x39 1x20"}}},
		{"there were two for a moment", "14m", "QuorateTwoOwnersSeen", []change{{"two_owners_seconds", "0x39 4x20"}}},
		{"nobody is owner", "11m", "QuorateNoOwner", []change{{"vrrp_owners", "1x39 0x20"}}},
		{"an election", "10m", "", []change{{"vrrp_owners", "1x39 0 1x19"}}},
		{"the address comes and goes", "14m", "QuorateFlapping", []change{{"became_master d1", "1+1x59"},
			{"became_master d2", "0+1x59"}}},
		{"one move", "14m", "", []change{{"became_master d2", "0x39 1x20"}}},
		{"a backup cannot take over", "14m", "QuorateFault", []change{{"vrrp_state d3 backup", "0x60"},
			{"vrrp_state d3 fault", "1x60"}}},
		{"a replica stands by", "14m", "", []change{{"vrrp_state d3 backup", "0x60"}, {"vrrp_state d3 fault", "1x60"},
			{`quorate_vrrp_standby{instance="d3",vrrp_instance="VI_1"}`, "1x60"}}},
		{"no primary", "14m", "QuorateNoPrimary",
			[]change{{`quorate_problems{instance="d1",code="primary.none"}`, "1x60"}}},
		{"two primaries", "14m", "QuorateSeveralPrimaries",
			[]change{{`quorate_problems{instance="d1",code="primary.several"}`, "1x60"}}},
		{"a stranger uses the VRID", "14m", "QuorateForeignVRID",
			[]change{{`quorate_condition{instance="d1",kind="vrrp.conflict",severity="warning"}`, "1x60"}}},
		{"a service lacks real servers", "14m", "QuoratePoolBelowQuorum", []change{{"quorum_lost", "0x39 1x20"}}},
		{"a backup alone does not reach them", "14m", "", []change{{"quorum_lost d2", "1x60"},
			{"real_server_up d2", "0x60"}}},
		{"a real server is down", "14m", "QuorateRealServerDown", []change{{"real_server_up", "1x39 0x20"}}},
		{"a director does not answer", "14m", "QuorateDirectorDown", []change{{`up{instance="d3"}`, "1x39 0x20"}}},
		{"Prometheus does not hear that a director has joined", "14m", "QuorateNotScraped", []change{{"members", "4x60"}}},
		{"a worker hangs", "14m", "QuorateWorkerDown", []change{{"worker_up d1 vrrp", "1x39 0x20"}}},
		{"a host is busy", "14m", "QuorateLoopStall", []change{{"lateness d1", "0.001x39 0.4x20"}}},
		{"connections are behind", "14m", "QuorateFlowsBehind",
			[]change{{`quorate_condition{instance="d1",kind="flows.behind",severity="warning"}`, "1x60"}}},
		{"a director without a majority", "14m", "QuorateNoQuorum", []change{{"has_quorum d3", "1x39 0x20"}}},
		{"a director does not run what was pushed", "14m", "QuorateConfigDrift", []change{{"drift d3", "0x30 1x30"}}},
		{"a push", "12m45s", "", []change{{"drift", "0x50 1 0x9"}}},
		{"a full disk", "14m", "QuorateCondition",
			[]change{{`quorate_condition{instance="d1",kind="store.disk",severity="warning"}`, "1x60"}}},
		{"nobody has the address of a service", "1m", "QuorateCritical",
			[]change{{`quorate_condition{instance="d1",kind="service.address",severity="critical"}`,
				"1x60"}}},
		{"the router is down", "14m", "QuorateNoRoute QuorateBGPSessionDown", []change{{"bgp_", "0x60"},
			{`quorate_condition{instance="d1",kind="bgp.down",severity="warning"}`, "1x60"}}},
		{"a graceful restart", "10m", "", []change{{"session_up", "1x39 0 1x19"}, {"announced", "1x39 0 1x19"}}},
		{"a drain", "14m", "", []change{{"announced d1", "0x60"},
			{`quorate_bgp_route_state{instance="d1",vip="198.51.100.10",state="drained"}`, "1x60"}}},
		{"a drained site", "14m", "QuorateSiteDrained", []change{{"announced", "0x60"},
			{`quorate_bgp_route_state{instance="d1",vip="198.51.100.10",state="drained"}`, "1x60"},
			{`quorate_problems{instance="d1",code="route.drained"}`, "1x60"}}},
		{"a drained site whose last resort fails", "14m", "QuorateNoRoute", []change{{"announced", "0x60"},
			{`quorate_bgp_route_state{instance="d1",vip="198.51.100.10",state="drained"}`, "1x60"}}},
		{"one director reaches no real server", "14m", "QuorateRouteImpaired", []change{{"announced d1", "0x60"},
			{`quorate_bgp_route_state{instance="d1",vip="198.51.100.10",state="no-servers"}`, "1x60"}}},
		{"a session flaps", "14m", "QuorateBGPFlapping", []change{{"flaps d1", "0x39 1 2 3x18"}}},
		{"the router has no BFD", "14m", "QuorateBFDDown", []change{{"bfd_up", "0x60"}}},
		{"a remark", "14m", "",
			[]change{{`quorate_condition{instance="d1",kind="worker.root",severity="remark"}`, "1x60"}}},
	} {
		series := seriesOf(c.changes)
		var input []map[string]string
		for _, s := range slices.Sorted(maps.Keys(series)) {
			input = append(input, map[string]string{"values": series[s],
				"series": strings.Replace(s, "{", `{job="quorate",cluster="lab",`, 1)})
		}
		samples := []any{}
		for _, name := range strings.Fields(c.fires) {
			tested[name] = true
			samples = append(
				samples,
				map[string]any{"labels": fmt.Sprintf("{alertname=%q}", name), "value": 1},
			)
		}
		tests = append(tests, map[string]any{"name": c.name, "interval": "15s", "input_series": input,
			"promql_expr_test": []any{map[string]any{"eval_time": c.at, "exp_samples": samples,
				"expr": `group by (alertname) (ALERTS{alertstate="firing"})`}}})
	}
	for line := range strings.Lines(Rules) {
		if _, name, ok := strings.Cut(strings.TrimSpace(line), "- alert: "); ok && !tested[name] {
			t.Errorf("%s is not tested", name)
		}
	}
	promtool(t, "check", "rules", "quorate.rules.yml")
	rules, _ := filepath.Abs("quorate.rules.yml")
	b, err := json.Marshal(
		map[string]any{"rule_files": []string{rules}, "evaluation_interval": "15s", "tests": tests},
	)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "test.yml")
	if err := os.WriteFile(path, b, 0o600); err != nil { // JSON is YAML
		t.Fatal(err)
	}
	promtool(t, "test", "rules", path)
}

// seriesOf are those of three directors after some changes.
func seriesOf(changes []change) map[string]string {
	series := map[string]string{}
	for n, director := range []string{"d1", "d2", "d3"} {
		owner := strings.NewReplacer("owner", fmt.Sprint(1-min(n, 1)), "backup", fmt.Sprint(min(n, 1)))
		for line := range strings.Lines(strings.TrimSpace(healthy)) {
			cut := strings.LastIndex(line, " ")
			name := strings.Replace(line[:cut], "{", `{instance="`+director+`",`, 1)
			series[strings.Replace(name, ",}", "}", 1)] = owner.Replace(strings.TrimSpace(line[cut:])) + "x60"
		}
	}
	for _, c := range changes {
		if strings.Contains(c.words, "}") {
			series[c.words] = c.values
			continue
		}
		for s := range series {
			if !slices.ContainsFunc(
				strings.Fields(c.words),
				func(w string) bool { return !strings.Contains(s, w) },
			) {
				series[s] = c.values
			}
		}
	}
	return series
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
