package deploy

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorate/internal/manual"
	"quorate/internal/testenv"
)

// testQuickStart walks a new user's way with a clock: from the package to three directors with a
// virtual address, on three fresh hosts with systemd, by the commands of docs/quickstart.md.
// netns-tests compares what they print, and has IPVS; here the file is the one that needs none.
func testQuickStart(t *testing.T, deb string) {
	testenv.Need(t, "apt", "nginx", "curl")
	page, err := os.ReadFile("../docs/quickstart.md")
	if err != nil {
		t.Fatal(err)
	}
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
		if s.Host == "" {
			continue
		}
		h.must(s.Host, strings.Replace(s.Command, "examples/lvs-dr.conf", inProse("examples/vip-only.conf"), 1))
		if !strings.HasPrefix(s.Command, "clusterctl push") {
			continue
		}
		// With nopreempt, a director that applied the push earlier than d1 may have won the election.
		h.must("d1", "clusterctl wait --for=healthy --timeout 60s")
		h.must("d1", "clusterctl wait --for=vip=192.168.2.240=d1 --timeout 1s || clusterctl failover WEB --to d1 --yes")
		served("d1")
		took := time.Since(began).Round(time.Second)
		t.Logf("from the package to the first answer of the virtual address: %v", took)
		if took > 5*time.Minute { // of ten: the others are for reading and typing
			t.Errorf("the commands alone take %v", took)
		}
	}

	// The page has drained d1, and with nopreempt the address stays where it is. Then a plug is pulled.
	served("d2")
	h.must("d2", "ip link set eth0 down")
	served("d1")
	h.must("d1", "journalctl -u clusterd | grep 'no advert from 192.168.2.211'") // a plain VIP has VRRP timing
	h.must("d1", "journalctl -t vip | grep MASTER")                              // a notify script, by way of quorate-scripts
	h.must("d2", "ip link set eth0 up")
	h.must("d3", "clusterctl wait --for=healthy --timeout 60s")
	h.must("d2", "journalctl -u clusterd -p warning -o cat | grep '^time=.* level=WARN .*process=vrrp'")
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

// hosts are those of testdata/hosts.sh.
type hosts struct {
	*testing.T
	dir   string
	token string // the join token that was printed last
}

// freshHosts boots hosts, each given as NAME=ADDRESS, that end with the test.
func freshHosts(t *testing.T, list ...string) *hosts {
	t.Helper()
	testenv.NeedRoot(t)
	testenv.Need(t, "systemctl", "unshare", "nsenter", "ip")
	h := &hosts{T: t, dir: t.TempDir()}
	cmd := exec.Command("bash", append([]string{"testdata/hosts.sh", h.dir}, list...)...)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatalf("hosts.sh: %q, %v", line, err)
	}
	return h
}

var joinToken = regexp.MustCompile(`quorate1\.\S+`)

// must runs a command line on a host. If it asks, it gets the join token.
func (h *hosts) must(host, command string) {
	h.Helper()
	on := func(command string) ([]byte, error) {
		cmd := exec.CommandContext(h.Context(), filepath.Join(h.dir, "on"), host, command)
		cmd.Stdin = strings.NewReader(h.token + "\n")
		return cmd.CombinedOutput()
	}
	began := time.Now()
	out, err := on(command)
	h.Logf("%5.1f s  %s# %s", time.Since(began).Seconds(), host, command)
	if err != nil {
		log, _ := on("journalctl --no-pager -n 40")
		h.Fatalf("%v\n%s\n---- the journal\n%s", err, out, log)
	}
	if token := joinToken.Find(out); token != nil {
		h.token = string(token)
	}
}
