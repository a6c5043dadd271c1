package keepalived

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// snapshotOf runs a configuration with these lines in global_defs. Two of its tracked processes are running.
func snapshotOf(t *testing.T, globals string) Snapshot {
	t.Helper()
	text := "global_defs {\n" + globals + `
}
vrrp_script quick {
    script /bin/true
    interval 0.5
    timeout 2
}
vrrp_track_process web {
    process nginx -g daemon
    quorum_max 4
    weight 10 reverse
    fork_delay 0.5
}
vrrp_track_process untracked {
    process sshd
}
vrrp_instance V {
    interface eth0
    virtual_router_id 51
    auth_hmac {
        key 7 hex:` + strings.Repeat("5a", 32) + `
        active_key 7
    }
    track_script {
        quick
    }
    track_process {
        web
    }
    virtual_ipaddress {
        10.9.0.100
    }
}
`
	c, ds := config.Parse("k", config.Files{"k": text}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	m := node.NewElector()
	m.Step(0, node.Configure{Config: c})
	m.Step(0, node.ProcessCount{Process: "web", Running: 2})
	return Snapshot{Config: c, Instances: m.Details(), Trackers: m.Trackers()}
}

func TestStateDumpFile(t *testing.T) {
	for value, want := range map[string]string{"ROOT/other/state": "other/state", "ROOT/other/": "other/keepalived.data",
		"state": "tmp/state", "../other/state": "tmp/state", "other/": "tmp/keepalived.data"} {
		root := t.TempDir()
		for _, dir := range []string{"tmp", "other"} {
			hosttest.Must(t, os.Mkdir(filepath.Join(root, dir), 0o700))
		}
		s := snapshotOf(t, "state_dump_file "+strings.Replace(value, "ROOT", root, 1))
		for k, want := range map[Dump]string{Data: want, Stats: "tmp/keepalived.stats", JSON: "tmp/keepalived.json"} {
			_, err := s.Write(k, filepath.Join(root, "tmp"))
			if err != nil || hosttest.ReadAll(filepath.Join(root, want)) == "" {
				t.Errorf("state_dump_file %s: %v is not in %s: %v", value, k, want, err)
			}
		}
	}
}

func TestJSONVersions(t *testing.T) {
	first, err := snapshotOf(t, "json_version 1").Render(JSON)
	hosttest.Must(t, err)
	second, err := snapshotOf(t, "json_version 2").Render(JSON)
	hosttest.Must(t, err)
	var instances []instanceJSON
	var named struct {
		Instances []instanceJSON  `json:"vrrp"`
		Processes json.RawMessage `json:"track_process"`
	}
	hosttest.Must(t, json.Unmarshal(first, &instances))
	hosttest.Must(t, json.Unmarshal(second, &named))
	const want = `[{"process":"web","parameters":"********","param_match":"exact","min_processes":1,"max_processes":4,` +
		`"current_processes":2,"have_quorum":true,"weight":-10,"terminate_delay":0,"fork_delay":0.5,` +
		`"fork_delay_timer_running":false,"terminate_delay_timer_running":false,"full_command":true}]`
	if len(instances) != 1 || len(named.Instances) != 1 || string(named.Processes) != want {
		t.Errorf("version 1: %s\nversion 2: %s", first, second)
	}
}

func TestDataOfNewerKeywords(t *testing.T) {
	text, err := snapshotOf(t, "").Render(Data)
	hosttest.Must(t, err)
	for _, want := range []string{"   Interval = 0.500 sec\n   Timeout = 2 sec\n",
		"   Authentication extension = HMAC-SHA256-128\n     Keys = 1, active key id = 7\n     Mode = enforce\n" +
			"     Anti replay = time, window = "} {
		if !strings.Contains(string(text), want) || strings.Contains(string(text), "5a5a") {
			t.Errorf("want %q, and no key, in\n%s", want, text)
		}
	}
}
