package directors

import (
	"fmt"
	"strings"
	"testing"

	"quorate/node"
)

// Failed servers fill the status of a large service. A push that then costs the service its quorum
// must still be noticed.
func TestWorseWithTruncatedServerList(t *testing.T) {
	service := node.ServiceStatus{Service: "web", Total: 80, Up: 60, Quorum: 30}
	for k := range 16 {
		service.Servers = append(service.Servers, node.RealServerStatus{Server: fmt.Sprint("rs", k)})
	}
	before := Health{Services: []node.ServiceStatus{service}, Counts: node.ServiceCounts{All: 1}}
	service.Up, service.Lost = 10, true
	got := before.worse(Health{Services: []node.ServiceStatus{service}}, 2)
	if len(got) != 1 || !strings.Contains(got[0].Text, "below its service quorum") {
		t.Errorf("got %q", got)
	}
}
