package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/node/host/hosttest"
)

// TestAsk: a host that has an address of ours and says nothing is found out after a takeover.
func TestAsk(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	_, v1 := hosttest.Cable(t)
	run := client(t, v1, "ip addr add 10.9.0.100/32 dev v1; ip -6 addr add 2001:db8::100/64 dev v1 nodad; ip addr add 10.9.0.9/24 dev v1")
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	hosttest.Must(t, os.WriteFile(path,
		[]byte("vrrp_instance VI_1 {\n interface v0\n virtual_router_id 51\n priority 200\n version 3\n advert_int 0.1\n virtual_ipaddress {\n 10.9.0.100\n 10.9.0.101\n }\n"+
			" virtual_ipaddress_excluded {\n 2001:db8::100/64\n }\n}\n"), 0o600))
	log := runDirector(t, path)
	for what, want := range map[string]string{
		"ARP reply": "claims this director's VIP 10.9.0.100 on v0 (seen in its ARP reply)",
		"ND reply":  "claims this director's VIP 2001:db8::100 on v0 (seen in its ND reply)",
	} {
		hosttest.Eventually(t, 15*time.Second, func() bool {
			return strings.Contains(log.String(), "02:00:00:00:00:02 "+want)
		},
			func() string { return what + ": " + log.String() + fmt.Sprint(run("ip addr")) })
	}
	if strings.Contains(log.String(), "claims this director's VIP 10.9.0.101") {
		t.Errorf("nobody has that one\n%s", log)
	}
}
