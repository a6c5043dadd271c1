package netnstests

import (
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// A server runs on the directors themselves, and vip_probe names its port.
func TestVIPProbe(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1", "d2")
	// Duplicate address detection would let the directors start VI_6 at different times.
	const enableIPv6 = "sysctl net.ipv6.conf.eth0.accept_dad=0 net.ipv6.conf.all.disable_ipv6=0; "
	w.sh("d1", enableIPv6+"ip addr add fd00::1/64 dev eth0 nodad")
	w.sh("d2", enableIPv6+"ip addr add fd00::2/64 dev eth0 nodad")
	w.web("d1")
	six, err := w.lab.Host("d1").Listen("tcp6", ":443")
	if err != nil {
		t.Fatal(err)
	}
	go func() { // a listener that left the certificate check in its queue would be a hung program
		for conn, err := six.Accept(); err == nil; conn, err = six.Accept() {
			_ = conn.Close()
		}
	}()
	w.dropPort("d1", "80")
	// About as strict as "ufw limit".
	w.sh("d1", "nft 'table inet ufw { chain in { type filter hook input priority -1; tcp dport 80 "+
		"tcp flags syn limit rate over 2/minute burst 5 packets counter drop; }; }'")
	w.form("d1", "d2")
	w.ctl("d1", "push", w.write("probe.conf", pairConf+
		strings.NewReplacer("VI_1", "VI_6", "192.168.2.240", "fd00::240/64").Replace(pairConf)+
		"cluster {\n vip_probe 192.168.2.240 80\n vip_probe fd00::240 443\n}\n"))
	w.comesToPrint(30*time.Second, "d1", "status", "CRITICAL", "!:443",
		"192.168.2.240:80: all test connections to this service get no reply", "tested from d2")
	w.prints("d1", "why 192.168.2.240:80", 0, "all test connections to this service get no reply")
	w.prints("d1", "doctor", 1, "the firewall drops client packets to tcp 192.168.2.240:80")
	w.sh("d1", "nft delete table inet block")
	_ = six.Close()
	w.comesToPrint(60*time.Second, "d1", "status", "!192.168.2.240:80:",
		"[fd00::240]:443: all test connections to this service are refused")
	w.sh("d1", "nft list table inet ufw | grep 'counter packets 0 '")
	w.prints("d1", "events --node d2", 0, "path.probe", "!-> MASTER")
}

// The status shows what doctor would find in the firewall, without another director.
func TestBackgroundDoctor(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft")
	w := newWorld(t, "d1")
	w.dropPort("d1", "80")
	w.startFromFile("d1", w.write("lvs.conf", pairConf+pairService))
	const finding = "the firewall drops client packets to tcp 192.168.2.240:80"
	w.comesToPrint(40*time.Second, "d1", "status", finding)
	w.write("lvs.conf", pairConf+pairService+"cluster {\n path_checks off\n}\n")
	w.reload("d1")
	w.comesToPrint(10*time.Second, "d1", "status", "!"+finding, "d1 MASTER")
}
