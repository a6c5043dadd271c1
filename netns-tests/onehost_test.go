package netnstests

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorate/internal/base/pulse"
)

// startFromFile starts a standalone clusterd with all its workers.
func (w *world) startFromFile(host, conf string, flags ...string) {
	w.Helper()
	w.start(host, program(w, "clusterd"), append(flags, "-n", "-f", conf, "-i", host, "--run-dir", w.runDir(host),
		"--state-dir", w.stateDir(host))...)
}

func (w *world) reload(host string) {
	w.Helper()
	w.sh(host, "kill -HUP $(cat "+filepath.Join(w.runDir(host), "clusterd.pid")+")")
}

// fetchPage returns the body of a page, as a client on a host gets it.
func (w *world) fetchPage(host, url string) string {
	w.Helper()
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, addr string) (c net.Conn, err error) {
			err = w.lab.Host(host).Do(func() error {
				c, err = (&net.Dialer{}).DialContext(ctx, network, addr)
				return err
			})
			return c, err
		}}}
	res, err := client.Get(url)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	body, _ := io.ReadAll(res.Body)
	return string(body)
}

// A standalone director answers the commands that inspect it, and becomes a member without a gap.
func TestStandaloneCommands(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2")
	conf := w.write("d1.conf", pairConf)
	w.startFromFile("d1", conf)
	w.owned(15*time.Second, "d1", vip, "d1") // before d2 starts, which could be first on a busy machine
	w.startFromFile("d2", w.write("d2.conf", pairConf), "-P", "--metrics-address", ":9377")
	w.owned(15*time.Second, "d1", vip, "d1", "d2")
	if len(w.running("d1", "clusterd: cluster")) > 0 {
		t.Error("the API worker runs before the first request")
	}
	w.prints("d1", "status", 0, "HEALTHY", "standalone  d1", "d1 MASTER", "!quorum")
	w.prints("d1", "events 192.168.2.240", 0, "BACKUP -> MASTER") // from before the first request
	w.prints("d1", "why", 0, "VI_1 became MASTER on d1")
	w.prints("d1", "wait --for vip=192.168.2.240=d1 --for healthy", 0)
	w.prints("d1", "member add", 6, "init --convert")
	w.prints("d1", "push d1.conf", 6, "init --convert")
	w.comesToPrint(5*time.Second, "d2", "status", "HEALTHY", "peer "+addresses["d1"])
	for _, host := range []string{"d1", "d2"} {
		if bad := w.tryCtl(host, "doctor").mismatch([]string{host + ".conf", "!no configuration"}); bad != "" {
			t.Error(bad)
		}
	}
	base := "http://" + addresses["d2"] + ":9377"
	if got := w.fetchPage("d1", base+"/metrics"); !strings.Contains(got, `quorate_vrrp_owners{vrrp_instance="VI_1"} 1`) {
		t.Errorf("metrics:\n%s", got)
	}
	if got := w.fetchPage("d1", base+"/api/v1/status"); !strings.Contains(got, "404") {
		t.Errorf("the metrics address serves the API: %s", got)
	}

	w.write("d1.conf", strings.Replace(pairConf, " 51", " 510", 1))
	w.reload("d1")
	w.comesToPrint(5*time.Second, "d1", "status", "DEGRADED", "the last reload failed", "d1.conf:3")
	w.write("d1.conf", pairConf+"vrrp_script ok {\n script \"/bin/sleep 0\"\n}\n"+
		"global_defs {\n script_user root\n startup_script \"/bin/sleep 0\"\n}\n")
	w.reload("d1")
	w.comesToPrint(5*time.Second, "d1", "status", "HEALTHY")

	convert := "init --convert --address " + w.address("d1")
	w.write("d1.conf", "an edit in progress {") // the running configuration counts
	w.prints("d1", "init --convert --address 192.168.2.9", 2, "nothing was changed")
	w.prints("d1", convert+" --name d2", 2, "nothing was changed", "priority")
	w.prints("d1", convert, 4, "still runs standalone", "sleep")
	w.sh("d1", "echo 'run /usr/bin/sleep' >> "+w.stateDir("d1")+"/policy")
	w.prints("d1", "init --name d1 --address "+w.address("d1")+" --state-dir "+w.stateDir("d1"), 0, "with --convert")
	w.prints("d1", convert, 0, "now runs as a cluster member")
	w.prints("d1", convert, 0, "unchanged")
	w.prints("d1", "status", 0, "generation 1 on 1/1", "d1 MASTER", "!local")
	w.prints("d1", "why", 0, "VI_1 became MASTER on d1")
	w.prints("d2", "events", 0, "!-> MASTER")

	w.end("d2", "clusterd", syscall.SIGTERM)
	w.end("d1", "clusterd", syscall.SIGTERM)
	w.startFromFile("d1", conf) // the unit file still has -f
	w.comesToPrint(15*time.Second, "d1", "status", "generation 1 on 1/1", "d1 MASTER")
}

// The web dashboard and top show a standalone director, without the actions that need a cluster.
func TestStandaloneDashboard(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	w.startFromFile("d1", w.write("lvs.conf", pairConf+pairService))
	w.owned(15*time.Second, "d1", vip, "d1")
	w.says("d1", "d1")
	w.prints("d1", "top --timeout 3s", 0, "d1 MASTER")
	w.start("d1", program(w, "clusterctl"), "--socket", w.socket("d1"), "dashboard")
	link := ""
	w.eventually(10*time.Second, "the dashboard prints its link", func() string {
		if link = regexp.MustCompile(`http://127\S+#\S+`).FindString(w.logOf("d1")); link == "" {
			return "no link"
		}
		return ""
	})
	ctx, cancel := context.WithTimeout(w.browser("d1"), time.Minute)
	defer cancel()
	if err := chromedp.Do(ctx, chromedp.Navigate(link), chromedp.WaitVisible(".graphs canvas")); err != nil {
		t.Fatal(err)
	}
	text, err := chromedp.Run(ctx, chromedp.Text("body"))
	t.Log(text)
	if bad := (result{out: text}).mismatch([]string{"standalone", "lvs.conf", "192.168.2.221:80", "became MASTER",
		"!Drain", "!Push a file"}); bad != "" || err != nil {
		t.Error(bad, err)
	}
}

// One host grows to a pair and to three directors while a client sends requests through IPVS. Then the
// status notices the faults that only clients see.
func TestFromOneHostToThree(t *testing.T) {
	if !inGuest(t) {
		return
	}
	w, users := lvsDR(t)
	text := strings.Replace(pairConf, "@d2 priority 100", "@d2 priority 100\n@d3 priority 50\nadvert_int 3", 1) +
		pairService // a guest can stall for seconds
	w.startFromFile("d1", w.write("lvs.conf", text))
	w.owned(30*time.Second, "d1", vip, "d1")
	w.comesToPrint(10*time.Second, "d1", "status", "HEALTHY", "2/2")
	ctx, stop := context.WithCancel(w.ctx)
	var client sync.WaitGroup
	defer client.Wait()
	defer stop()
	served := 0
	client.Go(func() {
		for ; pulse.Sleep(ctx, 200*time.Millisecond); served++ {
			if _, err := w.askFor(5*time.Second, users[0], vip); err != nil {
				t.Errorf("request %d: %v", served, err)
			}
		}
	})
	w.prints("d1", "init --convert --address "+w.address("d1"), 0)
	w.joinAs("d1", "d2", "d2")
	w.joinAs("d1", "d3", "d3")
	w.comesToPrint(30*time.Second, "d1", "status", "3/3 nodes ready", "generation 1 on 3/3")
	w.comesToPrint(45*time.Second, "d1", "conn --client "+addresses["d2"], "CLOSE", "!SYN_RECV") // a probe
	stop()
	client.Wait()
	// A retransmitted SYN would hide a short gap from the requests.
	w.sh("client", `nstat -asz TcpExtTCPSynRetrans | grep 'TCPSynRetrans  *0 '`)
	t.Logf("%d requests were served", served)

	w.sh("rs2", "ip addr del 192.168.2.240/32 dev lo")
	w.comesToPrint(100*time.Second, "d1", "status", "DEGRADED", "some test connections")
	// A move that does not help clients is undone. d2's fault precedes the move, because one probe that passes
	// through d2 shows that the move has helped. It is a fault that d2's own checks cannot find.
	for _, rs := range []string{"rs1", "rs2"} {
		w.sh("d2", "ip neighbour replace "+addresses[rs]+" dev eth0 lladdr 02:00:00:00:00:99 nud permanent")
	}
	w.sh("d1", "iptables-legacy -A INPUT -p tcp --dport 80 -j DROP")
	w.owned(80*time.Second, "d2", vip, "d1", "d2", "d3")
	w.comesToPrint(80*time.Second, "d1", "status", "CRITICAL", "all test connections", "d1 MASTER", "was undone")
}
