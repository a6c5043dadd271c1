package deploy

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/manual"
	"quorate/internal/harness/testenv"
)

// testQuickStart walks a new user's way with a clock: from the package to three directors with a
// virtual address, on three fresh hosts with systemd, by the commands of docs/install.md and
// docs/load-balancing.md. netns-tests compares what they print, and has IPVS; here the file needs none.
func testQuickStart(t *testing.T, deb string) {
	testenv.Need(t, "apt", "nginx", "curl")
	page, err := os.ReadFile("../docs/install.md")
	if err != nil {
		t.Fatal(err)
	}
	next, err := os.ReadFile("../docs/load-balancing.md")
	if err != nil {
		t.Fatal(err)
	}
	page = append(page, manual.Labs(string(next))[1].Text...) // direct routing
	h := freshHosts(t, "d1=192.168.2.210", "d2=192.168.2.211", "d3=192.168.2.212", "client=192.168.2.10")
	if err := os.Link(deb, filepath.Join(h.dir, "home", filepath.Base(deb))); err != nil {
		t.Fatal(err)
	}
	directors := []string{"d1", "d2", "d3"}
	for _, d := range directors { // what the address is for
		h.must(d, "hostname >/var/www/html/index.html && systemctl start nginx")
	}
	inProse := func(command string) string {
		if !bytes.Contains(page, []byte(command)) {
			t.Fatalf("the page does not say %q any more", command)
		}
		return command
	}
	served := func(by string) {
		t.Helper()
		h.must("client", "timeout 60 sh -c 'until curl -sm1 192.168.2.240 | grep -x "+by+"; do sleep 0.1; done'")
	}

	began := time.Now()
	for _, d := range directors {
		h.must(d, inProse("apt install ./quorate_*_amd64.deb"))
	}
	h.must("d1", inProse("cp -r /usr/share/doc/quorate/examples ."))
	for _, s := range manual.Steps(string(page)) {
		if !slices.Contains(directors, s.Host) || s.Hidden || s.Command == "clusterctl services" {
			continue
		}
		h.must(s.Host, strings.Replace(s.Command, "examples/lvs-dr.conf", inProse("examples/vip-only.conf"), 1))
		if !strings.HasPrefix(s.Command, "clusterctl push") {
			continue
		}
		h.must("d1", "clusterctl wait --for=healthy --timeout 60s")
		served("d1")
		took := time.Since(began).Round(time.Second)
		t.Logf("from the package to the first answer of the virtual address: %v", took)
		if took > 5*time.Minute { // of ten: the others are for reading and typing
			t.Errorf("the commands alone take %v", took)
		}
	}

	// The page has drained and undrained d1, which takes the address back. Then a plug is pulled.
	served("d1")
	h.must("d1", "ip link set eth0 down")
	served("d2")
	h.must("d2", "journalctl -u clusterd | grep 'no advert from 192.168.2.210'") // a plain VIP has VRRP timing
	h.must("d2", "journalctl -t vip | grep MASTER")                              // a notify script, by way of quorate-scripts
	h.must("d1", "ip link set eth0 up")
	h.must("d3", "clusterctl wait --for=healthy --timeout 60s")
	h.must("d1", "journalctl -u clusterd -p warning -o cat | grep '^time=.* level=WARN .*process=vrrp'")
	// What only root may read is in a bundle, of every director.
	h.must("d1", "for i in 1 2 3; do clusterctl debug --dir b$i && ls b$i/d{1,2,3}/{log,kernel/nftables}.txt || exit; done")
	// Packages of others run this.
	h.must("d2", "systemd-tmpfiles --create")
	h.must("d1", "echo '# again' >>examples/vip-only.conf && clusterctl push examples/vip-only.conf --watch 0")
	for _, d := range directors {
		h.must(d, "systemctl is-system-running || { systemctl --failed; false; }")
		h.must(d, "systemctl show -p NRestarts clusterd | grep -x NRestarts=0")
	}
}
