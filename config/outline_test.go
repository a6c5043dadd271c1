package config

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

// Of a file without faults an outline has all that a reading without services has: nothing behind a
// block that is passed over is lost or moves.
func TestOutline(t *testing.T) {
	good, passed := 0, 0
	for _, seed := range seeds(800) {
		rng := rand.New(rand.NewPCG(seed, 2))
		var b strings.Builder
		b.WriteString("$WAIT=5\nvirtual_server 10.0.9.9 80 {\n  protocol TCP\n  real_server 10.1.0.9 80 {\n  }\n}\n")
		b.WriteString("vrrp_instance V {\n  interface eth0\n  virtual_router_id 99\n  track_service {\n    10.0.9.9:80\n  }\n}\n")
		for range 6 {
			text := fmt.Sprintf(memoPieces[rng.IntN(16)], 1+rng.IntN(50), 1+rng.IntN(9), 1+rng.IntN(9))
			switch at := rng.IntN(len(text)); rng.IntN(20) {
			case 0:
				text = text[:at] + text[at+1:]
			case 1:
				text = text[:at] + string(" }{\n#"[rng.IntN(5)]) + text[at:]
			}
			b.WriteString(text)
		}
		src := Files{"k": b.String(), "part.conf": "quorum 1\n", "more.conf": memoPieces[11]}
		want, ds := Parse("k", src, Options{ConfigID: "d1", NoServices: true})
		if ds.HasErrors() {
			continue
		}
		good++
		got, ds := Parse("k", src, Options{ConfigID: "d1", Outline: true})
		if ds.HasErrors() {
			t.Fatalf("seed %d: an outline of a good file has errors: %s\n%s", seed, ds.Text(src), src["k"])
		}
		if len(got.VirtualServers) != len(want.VirtualServers) {
			t.Fatalf("seed %d: %d services, want %d\n%s", seed, len(got.VirtualServers),
				len(want.VirtualServers),
				src["k"])
		}
		got.services, want.services = programs{}, programs{}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: an outline differs\n%s", seed, src["k"])
		}
		if strings.HasPrefix(src["k"][strings.Index(src["k"], "\n")+1:], "virtual_server ") {
			passed++
		}
	}
	if good < 100 || passed < 25 {
		t.Errorf("%d files are good, %d have a service first", good, passed)
	}
}
