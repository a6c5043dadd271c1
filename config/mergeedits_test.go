package config_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
	"quorate/config/diff"
)

const pairFile = `# The site.
vrrp_instance WEB {
    interface eth0
    virtual_router_id 51
    # Who owns the VIP.
    priority PRIORITY # highest wins
    # How often.
    advert_int 1
    garp_master_delay 5
    authentication {
        auth_type PASS
        auth_pass first
    }
    virtual_ipaddress {
        192.0.2.1
        192.0.2.2
    }
}
`

var pair = []string{"d1", "d2"}

// site is a merged configuration and the files that it was made from.
type site struct {
	*testing.T
	files  map[string]string
	merged string
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{T: t, files: map[string]string{"d1": strings.Replace(pairFile, "PRIORITY", "101", 1),
		"d2": strings.Replace(pairFile, "PRIORITY", "100", 1)}}
	s.merged, _ = config.Merge("k", pair, map[string]string{"d1": "d1", "d2": "d2"},
		func(string) config.Source { return config.Files(s.files) })
	return s
}

// edit replaces text in a director's file, and returns that change.
func (s *site) edit(director, old, now string) config.FileEdit {
	s.Helper()
	e := config.FileEdit{Director: director, From: s.files[director]}
	if e.To = strings.Replace(e.From, old, now, 1); e.To == e.From {
		s.Fatalf("%s has no %q", director, old)
	}
	s.files[director] = e.To
	return e
}

func (s *site) try(edits ...config.FileEdit) (string, config.Diagnostics) {
	return config.MergeEdits("k", pair, "k", config.Files{"k": s.merged}, edits...)
}

func (s *site) apply(edits ...config.FileEdit) {
	s.Helper()
	text, found := s.try(edits...)
	if found.HasErrors() {
		s.Fatalf("%s\n%s", found.Errors(), text)
	}
	if text != "" {
		s.merged = text
	}
}

func (s *site) has(lines ...string) {
	s.Helper()
	for _, l := range lines {
		if n := strings.Count(s.merged, l); n != 1 {
			s.Errorf("%q occurs %d times in\n%s", l, n, s.merged)
		}
	}
}

func TestSameEditEndsAsOneLine(t *testing.T) {
	s := newSite(t)
	start := s.merged
	for _, step := range [][2]string{{"delay 5", "delay 7"}, {"delay 7", "delay 5"}} {
		s.apply(s.edit("d2", step[0], step[1]))
		s.has("@d2 garp_master_"+step[1], "@d1 garp_master_"+step[0])
		s.apply(s.edit("d1", step[0], step[1]))
		s.has("    garp_master_" + step[1])
	}
	for _, step := range [][2]string{{"int 1", "int 2"}, {"int 2", "int 1"}} {
		first, second := s.edit("d1", step[0], step[1]), s.edit("d2", step[0], step[1])
		if _, found := s.try(first); !found.HasErrors() {
			t.Error("one director alone may change advert_int")
		}
		s.apply(first, second)
	}
	if s.merged != start {
		t.Errorf("edits and their reversals changed\n%s\ninto\n%s", start, s.merged)
	}
}

func TestEditKeepsPushes(t *testing.T) {
	s := newSite(t)
	s.merged = strings.Replace(s.merged, "garp_master_delay 5", "garp_master_delay 9 # pushed\n    @d3 priority 50", 1) +
		"cluster {\n    peer 192.0.2.9\n}\n"
	edit := s.edit("d1", "priority 101", "priority 120")
	s.apply(edit)
	s.has("@d1 priority 120", "@d2 priority 100", "@d3 priority 50", "    garp_master_delay 9 # pushed", "peer 192.0.2.9",
		"# Who owns", "# How often")
	if text, found := s.try(edit); text != "" || found.HasErrors() {
		t.Errorf("the repeated edit gives %v and\n%s", found, text)
	}

	text, found := s.try(s.edit("d1", "delay 5", "delay 6"))
	want := `in vrrp_instance WEB, the file has "garp_master_delay 6", but the cluster has "garp_master_delay 9"`
	if text != "" || len(found) != 1 || found[0].Message != want {
		t.Errorf("got %v and\n%s", found, text)
	}
	s.merged = strings.Replace(s.merged, "first", "pushed", 1)
	if _, found = s.try(s.edit("d2", "first", "edited")); len(found) != 1 ||
		strings.Contains(found[0].Message, "pushed") || strings.Contains(found[0].Message, "edited") {
		t.Errorf("want one conflict without passwords, got %v", found)
	}
	if _, found = s.try(config.FileEdit{Director: "d2", From: s.files["d2"], To: "global_defs {\n}\n"}); len(found) != 1 {
		t.Errorf("deleting a block that a push has changed gives %v", found)
	}
}

func TestEditsOfClusterBlock(t *testing.T) {
	s := newSite(t)
	start := s.merged
	peer := func(n int) string { return fmt.Sprintf("cluster {\npeer 192.0.2.%d\n}\n", n) }
	s.apply(config.FileEdit{To: peer(8)}, config.FileEdit{To: peer(9)})
	s.apply(config.FileEdit{Director: "d2", Replace: true, To: strings.Replace(s.files["d2"], "100", "90", 1)})
	s.has("@d2 priority 90", "\ncluster {", "peer 192.0.2.8", "peer 192.0.2.9")
	s.apply(config.FileEdit{From: peer(9)})
	s.has("peer ", "peer 192.0.2.8")
	s.apply(config.FileEdit{From: peer(8)}, config.FileEdit{From: peer(7)},
		config.FileEdit{Director: "d2", Replace: true, To: s.files["d2"]})
	if s.merged != start {
		t.Errorf("got\n%s\nwant\n%s", s.merged, start)
	}
}

func TestReorderedVIPs(t *testing.T) {
	s := newSite(t)
	edit := s.edit("d2", "192.0.2.1\n        192.0.2.2", "192.0.2.2\n        192.0.2.1")
	s.apply(edit)
	s.has("192.0.2.2\n        192.0.2.1")
	if text, _ := s.try(edit); text != "" {
		t.Errorf("the repeated edit gives\n%s", text)
	}
}

// After any series of edits, each director reads of the merged file what its own file says.
func TestEditsMeanTheOwnFiles(t *testing.T) {
	toggles := []string{"    nopreempt\n", "    garp_master_repeat 2\n", "    track_interface {\n        eth1\n    }\n",
		"    notify /bin/true\n"}
	service := "virtual_server 192.0.2.1 %d {\n    lb_algo rr\n    lb_kind DR\n    real_server 192.0.2.80 %[1]d {\n    }\n}\n"
	rnd := rand.New(rand.NewPCG(1, 2))
	s := newSite(t)
	for range 200 {
		d, anchor, text := pair[rnd.IntN(2)], "    interface eth0\n", toggles[rnd.IntN(len(toggles))]
		if rnd.IntN(3) == 0 {
			anchor, text = "# The site.\n", fmt.Sprintf(service, 80+rnd.IntN(3))
		}
		if strings.Contains(s.files[d], text) {
			s.apply(s.edit(d, text, ""))
		} else {
			s.apply(s.edit(d, anchor, anchor+text))
		}
		for _, d := range pair {
			own, _ := config.Parse("k", config.Files{"k": s.files[d]}, config.Options{ConfigID: d})
			shared, _ := config.Parse("k", config.Files{"k": s.merged}, config.Options{ConfigID: d})
			if changes := diff.Of(own, shared); len(changes) > 0 {
				t.Fatalf("%s: %v\n%s", d, changes, s.merged)
			}
		}
	}
	s.has("# The site.", "# Who owns", "# How often")
}

func FuzzMergeEdits(f *testing.F) {
	f.Add(pairFile, pairFile, strings.Replace(pairFile, "advert_int 1", "cluster {\n}\n@d3 x {", 1))
	f.Fuzz(func(_ *testing.T, merged, from, to string) {
		config.MergeEdits("k", pair, "k", config.Files{"k": merged}, config.FileEdit{Director: "d1", From: from, To: to},
			config.FileEdit{Director: "d2", To: from, Replace: true})
	})
}

// An edit leaves the rest of each example as it is, including the lists that only quorate has.
func TestMergeEditsKeepsTheExamples(t *testing.T) {
	paths, _ := filepath.Glob("../examples/*.conf")
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		merged, found := config.MergeEdits("k", []string{"d1"}, "k", config.Files{"k": string(text)},
			config.FileEdit{Director: "d1", To: "static_routes {\n    192.0.2.0/24 dev eth0\n}\n"})
		if found.HasErrors() || strings.Contains(merged, "ignored by keepalived") {
			t.Errorf("%s: %v\n%s", path, found, merged)
		}
	}
}
