package push

import (
	"slices"
	"testing"

	"quorate/api"
	"quorate/node/host/judge"
)

func TestCompareScripts(t *testing.T) {
	files := map[string]string{"k.conf": `vrrp_script same {
    script /same
}
vrrp_script own {
    @d1 script "/own d1"
    @d2 script "/own d2"
}
vrrp_script a {
    script "/check a"
}
vrrp_script b {
    script "/check b"
}
`}
	id := func(argv ...string) string { return judge.CommandID(argv) }
	has := func(name, sum string) *api.CheckResult {
		return &api.CheckResult{Scripts: map[string]map[string]string{"/same": {id("/same"): "0"},
			"/own": {id("/own", name): name}, "/check": {id("/check", "a"): sum, id("/check", "b"): sum}}}
	}
	results := map[string]*api.CheckResult{"d1": has("d1", "1"), "d2": has("d2", "2"), "d3": has("d3", "1"), "old": {}}
	got := CompareScripts(results, "k.conf", files)
	if len(got) != 1 || got[0].Line != 9 || !slices.Equal(got[0].Nodes, []string{"d1", "d2", "d3"}) ||
		got[0].Message != "script /check differs between directors: one version is on d1, d3; another is on d2" {
		t.Errorf("got %+v", got)
	}
	results["d2"] = has("d2", "1")
	if got := CompareScripts(results, "k.conf", files); len(got) > 0 {
		t.Errorf("equal scripts: %+v", got)
	}
}
