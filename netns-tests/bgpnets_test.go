package netnstests

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/routerlab"
)

// The router cannot compare the MEDs of two ASes, just like a spine above two racks. There is no BFD.
func TestBGPOwnersInDifferentASes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "gw")
	r := w.startRouter("gw", routerlab.Options{Kind: routerlab.BIRD, AS: 65000, Neighbors: []routerlab.Neighbor{
		{Addr: w.lab.Host("d1").Addr(), AS: 65011}, {Addr: w.lab.Host("d2").Addr(), AS: 65012}}})
	file := w.write("a.conf", strings.Replace(fmt.Sprintf(routedAlone, "@d1 local_as 65011\n@d2 local_as 65012\n"+
		"as_prepend owner\nneighbor 192.168.2.1 {\nremote_as 65000\n}"), "advert_int 0.2", "@d1 priority 150", 1))
	w.startFromFile("d1", file)
	r.routesTo("d1")
	w.startFromFile("d2", file)
	shows := func(path string) (found bool) {
		out, err := r.Query(w.ctx, "show route all")
		w.check(err)
		return strings.Contains(out, "as_path: "+path+"\n")
	}
	w.eventually(20*time.Second, "d1 prepends", func() string {
		if time.Sleep(200 * time.Millisecond); !shows("65011 65011") {
			return "not yet"
		}
		return ""
	})
	w.sh("gw", "ss -Htn dst 192.168.2.211 | grep ESTAB")
	w.check(w.lab.Host("d1").Link(false))
	r.routesTo("d2")
	if !shows("65011 65011") {
		t.Error("the new owner won only after the old route had expired")
	}
}
