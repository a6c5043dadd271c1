package netnstests

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	apihealth "quorate/api/health"
)

// cloneOf gives the host n1 the disk of a running director.
func (w *world) cloneOf(original string) {
	w.Helper()
	w.check(os.MkdirAll(filepath.Dir(w.stateDir("n1")), 0o755))
	w.eventually(5*time.Second, "a copy of the state directory", func() string {
		script := "rm -rf " + w.stateDir("n1") + "; cp -a " + w.stateDir(original) + " " + w.stateDir("n1")
		out, err := w.lab.Host("n1").Command(w.ctx, "sh", "-c", script).CombinedOutput()
		if err != nil { // a temporary file has vanished
			return string(out)
		}
		return ""
	})
}

// clearClone runs the remedies for a clone. They must all name its address, because it has the original's name.
func (w *world) clearClone(list []apihealth.Remedy) {
	w.Helper()
	for _, r := range list {
		switch line := strings.Join(r.Command, " "); {
		case r.On != addresses["n1"]:
			w.Fatalf("%q is to be run on %q", line, r.On)
		case line == "systemctl disable --now clusterd":
			w.end("n1", "clusterd", syscall.SIGTERM)
		default:
			w.sh("n1", line)
		}
	}
}

// A director is cloned with its disk, and the clone boots with another address. It disturbs nothing, every status
// reports it, and the printed commands make it a new member.
func TestClonedDirector(t *testing.T) {
	t.Parallel()
	pair, trio := []string{"d1", "d2"}, []string{"d1", "d2", "d3"}
	for _, c := range []struct {
		name, original string
		hosts          []string
		before, after  string // scripts for the clone, around the start of its clusterd
	}{
		{name: "owner", original: "d1", hosts: pair},
		{name: "backup", original: "d2", hosts: trio, before: "echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind"},
		{name: "only-member", original: "d1", hosts: pair[:1]},
		{name: "original-out-of-reach", original: "d1", hosts: pair,
			before: "ip route add prohibit " + addresses["d1"]},
		{name: "late-address", original: "d1", hosts: pair, before: "ip -4 address flush dev eth0",
			after: "ip address add " + addresses["n1"] + "/24 dev eth0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			all := append([]string{"n1"}, c.hosts...)
			w := newWorld(t, all...)
			conf := strings.Replace(siteConf(false, c.hosts...), "{\n", "{\n    state MASTER\n", 1)
			w.formServing(w.write("site.conf", conf), c.hosts...)
			w.comesToBeHealthy(c.hosts...)
			term := w.diagnosis("d1").Term
			w.cloneOf(c.original)
			w.sh("n1", c.before)
			w.startClusterd("n1")
			w.steady(time.Second, "d1", vip, all...)
			w.sh("n1", c.after)
			w.steady(3*time.Second, "d1", vip, all...)
			for _, h := range all {
				w.comesToPrint(5*time.Second, h, "status", "DEGRADED: ",
					addresses["n1"]+" is a clone of "+c.original,
					"!member address")
			}
			for _, command := range []string{"member address " + c.original + " " + addresses["n1"], "leave",
				"leave --force", "member remove --yes " + c.original, "member rekey d1"} {
				w.prints("n1", command, 7, "is a clone of "+c.original)
			}
			w.steady(time.Second, "d1", vip, all...)
			if st := w.diagnosis("d1"); st.Term != term || !st.Quorum {
				t.Errorf("the clone has disturbed the store: term %d, then %d", term, st.Term)
			}
			asked := "n1"
			if c.name == "backup" {
				asked = "d1"
			}
			w.clearClone(w.remediesOf(asked, "member.cloned"))
			w.comesToBeHealthy(c.hosts...)
			w.sh("n1", "ip route flush type prohibit")
			w.joinAs("d1", "n1", "n1")
			w.ready("d1", all...)
			w.steady(time.Second, "d1", vip, all...)
		})
	}
}

// leave finds the original even if clusterd has never run on the clone.
func TestLeaveOnStoppedClone(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2", "n1")
	w.formServing(w.write("site.conf", siteConf(false, "d1", "d2")), "d1", "d2")
	w.cloneOf("d1")
	w.check(os.MkdirAll(w.runDir("n1"), 0o755))
	script := "mount -t tmpfs none /var/lib; cp -a " + w.stateDir("n1") + " /var/lib/quorate; " +
		w.director("n1").Clusterctl + " --socket " + w.socket("n1") + " leave --force"
	if err := w.paste("n1", script); err == nil || !strings.Contains(err.Error(), "is a clone of d1") {
		t.Errorf("leave: %v", err)
	}
	w.comesToBeHealthy("d1", "d2")
}

// A clone serves when no director is left, and can take the place of its original. If the original then returns, the
// roles are reversed.
func TestCloneOutlivesOriginal(t *testing.T) {
	t.Parallel()
	all := []string{"d1", "d2", "n1"}
	w := newWorld(t, all...)
	w.formServing(w.write("site.conf", siteConf(false, "d1", "d2")), "d1", "d2")
	w.cloneOf("d1")
	w.clusterd("n1")
	w.comesToPrint(5*time.Second, "n1", "status", "is a clone of d1")
	w.end("d1", "clusterd", syscall.SIGTERM)
	w.owned(5*time.Second, "d2", vip, all...)
	w.comesToPrint(5*time.Second, "n1", "status", "clusterctl member address d1 "+addresses["n1"])
	w.steady(2*time.Second, "d2", vip, all...)
	w.end("d2", "clusterd", syscall.SIGTERM)
	w.owned(5*time.Second, "n1", vip, all...)

	w.bootWith(addresses, "d1", "d2") // it was only a reboot
	w.owned(10*time.Second, "d1", vip, all...)
	w.ready("d2", "d1", "d2")
	w.steady(2*time.Second, "d1", vip, all...)

	w.end("d1", "clusterd", syscall.SIGTERM)
	w.comesToPrint(5*time.Second, "n1", "status", "clusterctl member address d1 "+addresses["n1"])
	w.prints("n1", "member address d1 "+addresses["n1"], 0, "d1 now has the address")
	w.comesToBeHealthy("d2", "n1")
	w.owned(10*time.Second, "n1", vip, all...)

	w.startClusterd("d1")
	w.steady(4*time.Second, "n1", vip, all...)
	for _, h := range all {
		w.comesToPrint(5*time.Second, h, "status", addresses["d1"]+" is a clone of d1")
	}
	w.prints("d2", "member list", 0, addresses["n1"])
}

// A director that is seen at other addresses than its own is no clone.
func TestNoCloneAtOtherAddresses(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2")
	w.formServing(w.write("site.conf", siteConf(false, "d1", "d2")), "d1", "d2")
	for _, script := range []string{
		// Its connections leave from a second address.
		"ip address add 192.168.2.31/24 dev eth0; ip route add " + addresses["d2"] +
			" dev eth0 src 192.168.2.31",
		// No interface has its cluster address, which leads to it all the same, as with NAT.
		"ip -4 address flush dev eth0; ip address add 192.168.2.31/24 dev eth0; ip route add local " +
			addresses["d1"] + " dev lo",
	} {
		w.end("d1", "clusterd", syscall.SIGTERM)
		w.sh("d1", script)
		w.clusterd("d1")
		w.ready("d2", "d1", "d2")
		w.owned(10*time.Second, "d1", vip, "d1", "d2")
		w.steady(2*time.Second, "d1", vip, "d1", "d2")
		for _, h := range []string{"d1", "d2"} {
			w.prints(h, "status", 0, "quorum ok", "!clone")
		}
	}
}

// A clone's first election can end before its cluster worker has started. Like keepalived, it follows its original.
func TestCloneWithSlowStart(t *testing.T) {
	t.Parallel()
	all := []string{"d1", "d2", "n1"}
	w := newWorld(t, all...)
	w.formServing(w.write("site.conf", siteConf(false, "d1", "d2")), "d1", "d2")
	w.comesToBeHealthy("d1", "d2")
	w.cloneOf("d1")
	moves := filepath.Join(w.stateDir("n1"), "moves.json") // the cluster worker reads it first, and waits for a writer
	w.sh("n1", "rm -f "+moves+"; mkfifo -m 666 "+moves)
	w.startClusterd("n1")
	w.steady(6*time.Second, "d1", vip, all...)
	w.sh("n1", "mv "+moves+" "+moves+".fifo; echo {} | timeout 5 tee "+moves+".fifo")
	w.comesToPrint(10*time.Second, "n1", "status", "is a clone of d1")
}
