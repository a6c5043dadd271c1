package hostconf_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/program/hostconf"
)

// For any two examples as a director's file and as the cluster's configuration, both remedies end all differences,
// and leave each side its own cluster block.
func TestBothRemediesAgree(t *testing.T) {
	paths, _ := filepath.Glob("../../../examples/*.conf")
	if len(paths) < 5 {
		t.Fatalf("examples: %v", paths)
	}
	clusterOf := func(text string) string {
		cfg, _ := config.Parse("", config.Files{"": text}, config.Options{ConfigID: "d1"})
		return fmt.Sprint(strings.Contains(text, "cluster {"), cfg.Cluster.Peers, cfg.Cluster.BGP != nil)
	}
	for k, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		g := cluster.Generation{Main: "other.conf", Files: config.Files{"other.conf": string(text)}}
		file, _ := hostconf.Load("", paths[(k+1)%len(paths)], "d1")
		if len(hostconf.Differences(g, "d1", file.Text)) == 0 {
			t.Errorf("%s does not differ from %s", path, file.Path)
		}
		part := hostconf.Part(g, "d1", file.Text)
		if left := hostconf.Differences(g, "d1", part); len(left) > 0 || clusterOf(part) != clusterOf(file.Text) {
			t.Errorf("%s as a file differs in %v:\n%s", path, left, part)
		}
		merged, found := config.MergeEdits(hostconf.Main, []string{"d1"}, g.Main, g.Files,
			config.FileEdit{Director: "d1", From: part, To: file.Text})
		next := cluster.Generation{Main: hostconf.Main, Files: config.Files{hostconf.Main: merged}}
		if left := hostconf.Differences(next, "d1", file.Text); len(left) > 0 || clusterOf(merged) != clusterOf(string(text)) {
			t.Errorf("%s over %s differs in %v: %v\n%s", file.Path, path, left, found, merged)
		}
	}
}

func TestDifferencesHideSecrets(t *testing.T) {
	const text = `cluster {
    dead_interval 0.5
}
vrrp_script a {
    REDIS_CHECK {
        password SECRET
    }
}
vrrp_instance A {
    interface eth0
    virtual_router_id 1
    priority 100
    authentication {
        auth_type PASS
        auth_pass SECRET
    }
    virtual_ipaddress {
        192.0.2.1
    }
    track_script {
        a
    }
}
`
	g := cluster.Generation{Main: hostconf.Main, Files: config.Files{hostconf.Main: text}}
	file := text[strings.Index(text, "vrrp_script"):]
	if changes := hostconf.Differences(g, "d1", file); len(changes) > 0 {
		t.Errorf("the cluster block counts: %v", changes)
	}
	changes := hostconf.Differences(g, "d1", strings.ReplaceAll(file, "SECRET", "SECRET2"))
	if shown := fmt.Sprint(changes, hostconf.Summary(changes)); len(changes) != 2 || strings.Contains(shown, "SECRET") {
		t.Errorf("two changed passwords: %s", shown)
	}
}
