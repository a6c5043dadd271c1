package deploy

import (
	"debug/buildinfo"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// testSBOM compares the bill of materials with the programs in bin.
func testSBOM(t *testing.T, file, bin string) {
	type component struct {
		Ref           string `json:"bom-ref"`
		Name, Version string
		Hashes        []struct{ Content string }
		Licenses      []struct{ License struct{ ID string } }
	}
	var doc struct {
		Components   []component
		Dependencies []struct {
			Ref       string
			DependsOn []string
		}
	}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &doc)
	}
	if err != nil {
		t.Fatal(err)
	}
	byRef := map[string]component{}
	for _, c := range doc.Components {
		byRef[c.Ref] = c
		if len(c.Licenses) != 1 || !slices.Contains([]string{"Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC",
			"MIT"}, c.Licenses[0].License.ID) {
			t.Errorf("%s has the licences %v: compare them with its licence file", c.Name, c.Licenses)
		}
	}
	listed := map[string][]string{}
	for _, d := range doc.Dependencies {
		for _, ref := range d.DependsOn {
			listed[d.Ref] = append(listed[d.Ref], byRef[ref].Name+"@"+byRef[ref].Version)
		}
	}
	programs := sums(t, bin)
	if len(programs) != 4 || len(listed["quorate"]) != 4 {
		t.Errorf("built %v, listed %v, want four programs", programs, listed["quorate"])
	}
	for name, sum := range programs {
		info, err := buildinfo.ReadFile(filepath.Join(bin, name))
		if err != nil {
			t.Fatal(err)
		}
		linked := []string{"std@" + info.GoVersion}
		for _, m := range info.Deps {
			linked = append(linked, m.Path+"@"+m.Version)
		}
		slices.Sort(linked)
		if slices.Sort(listed[name]); !slices.Equal(listed[name], linked) {
			t.Errorf("%s: listed %v, linked %v", name, listed[name], linked)
		}
		if h := byRef[name].Hashes; len(h) != 1 || h[0].Content != sum {
			t.Errorf("%s: listed the hashes %v, want %s", name, h, sum)
		}
	}
}
