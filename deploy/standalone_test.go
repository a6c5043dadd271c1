package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// testStandalone runs one director from a file inside the sandbox of the packaged unit, and converts it to a cluster.
func testStandalone(t *testing.T, deb string) {
	const dropIn = `[Service]
ExecStart=
ExecStart=/usr/sbin/clusterd --dont-fork -f /etc/keepalived/keepalived.conf
`
	const conf = `vrrp_instance WEB {
    interface eth0
    virtual_router_id 52
    priority 150
    advert_int 1
    virtual_ipaddress {
        192.168.2.240/24
    }
}
`
	page, err := os.ReadFile("../docs/from-keepalived.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(strings.ReplaceAll(string(page), "\n    ", "\n"), dropIn) {
		t.Fatalf("docs/from-keepalived.md does not show this drop-in:\n%s", dropIn)
	}
	h := freshHosts(t, "d1=192.168.2.210")
	if err := os.Link(deb, filepath.Join(h.dir, "home", filepath.Base(deb))); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"override.conf": dropIn, "keepalived.conf": conf} {
		if err := os.WriteFile(filepath.Join(h.dir, "home", name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, command := range []string{
		"apt install ./quorate_*_amd64.deb",
		"install -D -m 600 -t /etc/keepalived keepalived.conf",
		"install -D -m 644 -t /etc/systemd/system/clusterd.service.d override.conf",
		"systemctl daemon-reload && systemctl restart clusterd",
		"clusterctl wait --for=vip=192.168.2.240=d1 --timeout 60s",
		"clusterctl status | grep -i standalone",
		"pgrep -u quorate",
		"sed -i s/2.240/2.241/ /etc/keepalived/keepalived.conf && systemctl reload clusterd",
		"clusterctl wait --for=vip=192.168.2.241=d1 --timeout 60s",
		"clusterctl init --convert --address 192.168.2.210",
		"ip address show eth0 | grep -F 192.168.2.241",
		"clusterctl get | grep -v '^#' | cmp - /etc/keepalived/keepalived.conf",
		"clusterctl push keepalived.conf --watch 0 --yes",
		"systemctl restart clusterd", // still with -f
		"clusterctl wait --for=vip=192.168.2.240=d1 --timeout 60s",
		"systemctl show -p NRestarts clusterd | grep -x NRestarts=0",
	} {
		h.must("d1", command)
	}
}
