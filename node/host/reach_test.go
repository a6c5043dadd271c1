package host

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"quorate/ipvs/ipvstest"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/reach"
	"quorate/node/host/internal/workertest"
)

// The vrrp worker learns from the checker worker whether this director reaches a service that an
// instance tracks, and goes on with the last word when the checker worker is gone.
func TestReached(t *testing.T) {
	t.Parallel()
	first, second, port := server(t)
	const name = "10.0.0.100:80"
	conf := "vrrp_instance V {\n interface lo\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.100\n }\n track_service {\n " + name + "\n }\n}\n"
	dir := t.TempDir()
	hosttest.Must(t, os.MkdirAll(reach.Board(dir).Dir, 0o700))
	// of a configuration before
	hosttest.Must(t, os.WriteFile(reach.Board(dir).File("10.0.0.99:80"), []byte("1"), 0o600))
	inbox := make(chan any, 100)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go reach.Follow(ctx, dir, []string{name}, func(v any) { inbox <- v }, func(string, error) {})
	says := func(ok bool) {
		t.Helper()
		limit := time.After(20 * time.Second)
		for {
			select {
			case v := <-inbox:
				if v == (node.Reached{Service: name, OK: ok}) {
					return
				}
			case <-limit:
				t.Fatalf("nobody says whether %s is reached: want %t", name, ok)
			}
		}
	}
	says(true) // nothing is known yet
	_, stop := runTestCheckerIn(t, dir, &workertest.Table{Memory: ipvstest.New(nil)}, conf+fmt.Sprintf(workertest.CheckerConf, port))
	hosttest.Must(t, first.Close())
	hosttest.Must(t, second.Close())
	says(false)
	stop()
	if b, err := os.ReadFile(reach.Board(dir).File(name)); err != nil || strings.TrimSpace(string(b)) != "1" {
		t.Errorf("after the checker worker it says %q, %v", b, err)
	}
	if list, err := os.ReadDir(reach.Board(dir).Dir); err != nil || len(list) != 1 {
		t.Errorf("left behind: %v, %v", list, err)
	}
}
