package prometheus

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorate/api"
	"quorate/api/remote"
	"quorate/cluster"
	"quorate/internal/harness/testenv"
)

// TestScript: whatever a prometheus.yml looks like, it has the job and the alerts afterwards, once,
// and Prometheus accepts it; or it is as it was, and the script says what to do.
func TestScript(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Need(t, "promtool", "systemd-analyze")
	key, pem, err := remote.NewUserKey()
	if err != nil {
		t.Fatal(err)
	}
	made := api.CreatedUser{User: api.User{Name: "prometheus"}, Cluster: api.ClusterInfo{Name: "edge $(id)"},
		Members: []cluster.Member{{Name: "d1", Address: "192.0.2.1:8377", Key: key}}}
	s, err := New(remote.NewContext(made, pem))
	if err != nil {
		t.Fatal(err)
	}
	const name = "quorate-edge___id_"
	systemctl := filepath.Join(t.TempDir(), "systemctl") // whatever it is told to do is done
	if err := os.WriteFile(systemctl, []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, text, refused string }{
		{name: "empty", text: ""},
		{name: "without a rule", text: "global:\n  scrape_interval: 15s\nscrape_configs:\n  - job_name: a\n"},
		{name: "no indentation", text: "rule_files:\n# ours\n- ours.yml\n\nscrape_configs: # all\n- job_name: a\n- job_name: b\n"},
		{name: "four columns", text: "scrape_configs:\n    - job_name: a\n\nrule_files:\n    - ours.yml\n"},
		{name: "comments alone", text: "rule_files:\n  # - a.yml\nscrape_configs:\n  # none\n"},
		{name: "another cluster", text: "rule_files:\n  - quorate/quorate.rules.yml\nscrape_configs:\n  - job_name: quorate\n"},
		{name: "in one line", text: "scrape_configs: [{job_name: a}]\n", refused: "is not a block-style YAML list"},
		{name: "the rules in one line", text: "scrape_configs:\n- job_name: a\nrule_files: [ours.yml]\n", refused: "is not a block-style YAML list"},
		{name: "broken before", text: "scrape_configs:\n  - job: a\n", refused: "is unchanged"},
	} {
		t.Run(c.name, func(t *testing.T) {
			yml := filepath.Join(t.TempDir(), "prometheus.yml")
			if err := os.WriteFile(yml, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			_ = os.Mkdir(filepath.Join(filepath.Dir(yml), "quorate"), 0o700)
			for _, f := range []string{"ours.yml", "quorate/quorate.rules.yml"} {
				if err := os.WriteFile(filepath.Join(filepath.Dir(yml), f), []byte("groups: []\n"),
					0o600); err != nil {
					t.Fatal(err)
				}
			}
			// Prometheus, to which the directory belongs, may put links there.
			if err := os.Mkdir(filepath.Join(filepath.Dir(yml), name), 0o700); err != nil {
				t.Fatal(err)
			}
			victim := filepath.Join(t.TempDir(), "victim")
			for _, f := range []string{"part", "rule_files", "refresh", "../prometheus.yml.before-" + name} {
				if err := os.Symlink(victim, filepath.Join(filepath.Dir(yml), name, f)); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.Chmod(filepath.Join(filepath.Dir(yml), name), 0o777); err != nil { // to add links later
				t.Fatal(err)
			}
			units := t.TempDir()
			for range 2 { // the second time changes nothing
				cmd := exec.CommandContext(t.Context(), "sh")
				cmd.Stdin, cmd.Env = strings.NewReader(
					s.Script(),
				), append(
					os.Environ(),
					"PROMETHEUS_YML="+yml, "SYSTEMD_UNITS="+units, "PATH="+filepath.Dir(systemctl)+":"+os.Getenv("PATH"),
				)
				out, err := cmd.CombinedOutput()
				if (err != nil) != (c.refused != "") || !strings.Contains(string(out), c.refused) {
					t.Fatalf("%v: %s", err, out)
				}
			}
			if _, err := os.Lstat(victim); err == nil {
				t.Error("root has followed a link")
			}
			if st, err := os.Stat(filepath.Join(filepath.Dir(yml), name)); err != nil || st.Mode()&0o022 != 0 {
				t.Errorf("others can write to the directory (%v)", err)
			}
			b, err := os.ReadFile(yml)
			if err != nil {
				t.Fatal(err)
			}
			if c.refused != "" {
				if string(b) != c.text {
					t.Errorf("refused, and changed:\n%s", b)
				}
				return
			}
			if n := strings.Count(string(b), "job_name: "+name+"\n"); n != 1 {
				t.Errorf("%d jobs in\n%s", n, b)
			}
			if n := strings.Count(string(b), "quorate.rules.yml"); n != 1 {
				t.Errorf("the alerts are there %d times in\n%s", n, b)
			}
			promtool(t, "check", "config", yml)
			unit := filepath.Join(units, name+"-directors.") // not in dir, which is not root's
			if out, err := exec.CommandContext(t.Context(), "systemd-analyze", "verify", unit+"timer",
				unit+"service").CombinedOutput(); err != nil || len(out) > 0 {
				t.Errorf("the timer: %v\n%s", err, out)
			}
		})
	}
}

// TestRefresh: a director that was removed says that it is the only one. The others are believed.
func TestRefresh(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("refresh", refresh)
	write("curl", `#!/bin/sh
while [ "$1" != --output ]; do shift; done
while [ $# -gt 1 ]; do
	[ "$1" != --connect-to ] || d=${2#*:*:}
	shift
done
cat "said-by-$d" 2>/dev/null >"${1##*/}.new"
`)
	for _, tt := range []struct{ d1, d2, d3, want string }{
		{"d1 alone", "d2 d3", "d2 d3", "d2 d3"},
		{"d1 alone", "d2 d3", "", "as before"},
		{"", "d2 d3", "", "d2 d3"},
		{"", "", "", "as before"},
	} {
		for d, text := range map[string]string{"d1:1": tt.d1, "d2:1": tt.d2, "d3:1": tt.d3} {
			_ = os.Remove(filepath.Join(dir, "said-by-"+d))
			if text != "" {
				write("said-by-"+d, text)
			}
		}
		const before = `["d1:1", "d2:1", "d3:1"] as before`
		write("directors.json", before)
		write("directors.pem", before)
		cmd := exec.CommandContext(t.Context(), "sh", filepath.Join(dir, "refresh"))
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		now, _ := os.ReadFile(filepath.Join(dir, "directors.json"))
		if !strings.HasSuffix(string(now), tt.want) || (err != nil) != (tt.want == "as before") {
			t.Errorf("%+v: %s, %v %s", tt, now, err, out)
		}
	}
}
