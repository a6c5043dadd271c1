package deploy

import (
	"os"
	"path/filepath"
	"testing"

	"quorate/internal/harness/testenv"
)

// testBGP announces a VIP to BIRD from inside the sandbox of the packaged unit, and upgrades the package.
func testBGP(t *testing.T, deb, next string) {
	const conf = `cluster {
    bgp {
        local_as 65010
        graceful_restart 120
        neighbor 192.168.2.211 {
            remote_as 65000
            password secret
        }
        announce WEB
    }
}
vrrp_instance WEB {
    interface eth0
    virtual_router_id 52
    virtual_ipaddress {
        198.51.100.1/32
    }
}
`
	const bird = `log "/run/bird.log" all;
protocol device {}
protocol bgp {
    local as 65000; neighbor 192.168.2.210 as 65010; passive; password "secret"; debug all;
    ipv4 { import all; export none; };
}
`
	testenv.Need(t, "bird")
	h := freshHosts(t, "d1=192.168.2.210", "router=192.168.2.211")
	sh(t, `ln "$2" "$1/old.deb" && ln "$3" "$1/next.deb"`, filepath.Join(h.dir, "home"), deb, next)
	for name, text := range map[string]string{"bgp.conf": conf, "bird.conf": bird} {
		if err := os.WriteFile(filepath.Join(h.dir, "home", name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	logged := func(text, times string) {
		t.Helper()
		h.must("router", `timeout 60 sh -c 'until [ $(grep -c "`+text+`" /run/bird.log) = `+times+
			` ]; do sleep 0.1; done' || ! cat /run/bird.log`)
	}
	h.must("router", "bird -c bird.conf -s /run/bird.ctl")
	h.must("d1", "apt install ./old.deb && clusterctl init --name d1 --address 192.168.2.210")
	h.must("d1", "! pgrep -x 'clusterd: bgp' && clusterctl push bgp.conf --watch 0 --yes")
	logged("> added.*198.51.100.1/32", "1")
	h.must("d1", "pgrep -x 'clusterd: bgp' && ! pgrep -u root -x 'clusterd: bgp'")
	h.must("d1", "apt install ./next.deb")
	logged("Got END-OF-RIB", "2")
	logged("> removed", "0")
	h.must("d1", "systemctl stop clusterd")
	logged("> removed", "1")
}
