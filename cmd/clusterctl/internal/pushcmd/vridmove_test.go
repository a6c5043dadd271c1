package pushcmd

import (
	"maps"
	"strings"
	"testing"
)

// TestMoveVRID proves that only the id of the named instance changes, wherever a director reads it,
// and that one which is written as a variable is left to the operator.
func TestMoveVRID(t *testing.T) {
	instance := func(name, id string) string {
		return "vrrp_instance " + name + " {\n interface eth0\n" + id +
			"\n virtual_ipaddress {\n 10.0.0.100\n }\n}\n"
	}
	files := map[string]string{
		"k.conf": instance("A", " virtual_router_id 51 # ours") + "include b.conf\n$ID=9\n" +
			instance("C", " virtual_router_id $ID"),
		"b.conf": instance("B", " @d1 virtual_router_id 52\n @^d1 virtual_router_id 52"),
	}
	for _, c := range []struct{ name, old, file, was, now string }{
		{"A", "51", "k.conf", "virtual_router_id 51 #", "virtual_router_id 7 #"},
		{"B", "52", "b.conf", "virtual_router_id 52", "virtual_router_id 7"},
		{"C", "", "", "", "clusterctl edit"},
		{"D", "", "", "", "A B C"},
	} {
		got := maps.Clone(files)
		old, err := moveVRID("k.conf", got, []string{"d1", "d2"}, c.name, 7)
		want := maps.Clone(files)
		if c.old != "" {
			want[c.file] = strings.ReplaceAll(want[c.file], c.was, c.now)
		}
		if old != c.old || !maps.Equal(got, want) || (err == nil) != (c.old != "") {
			t.Errorf("%s: %q, %v\n%v", c.name, old, err, got)
		}
	}
}
