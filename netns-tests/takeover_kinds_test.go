package netnstests

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/internal/harness/testenv"
)

// debianKeepalived returns the command that runs the keepalived of a Debian suite.
func debianKeepalived(t *testing.T, suite string) []string {
	cmd := exec.CommandContext(t.Context(), "../scripts/unpack-keepalived", suite, "../build/keepalived/"+suite)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("cannot unpack the keepalived of %s: %v", suite, err)
	}
	return []string{strings.TrimSpace(string(out))}
}

// The keepaliveds of Debian 11 and 13 are downloaded, so only a soak has them. Its job does that beforehand, because
// the tests have no network.
func TestTakeOverVersions(t *testing.T) {
	t.Parallel()
	programs := map[string][]string{"bookworm": nil}
	if testenv.Soak() {
		programs["bullseye"], programs["trixie"] = debianKeepalived(t, "bullseye"), debianKeepalived(t, "trixie")
	}
	for suite, program := range programs {
		t.Run(suite, func(t *testing.T) {
			t.Parallel()
			r := newRoad(t, []string{"d1", "d2"})
			r.elect(program, "d1", "d2")
			r.undisturbed("d1", func() {
				r.convert("d2", "")
				r.steady(4*time.Second, "d1", vip, "d1", "d2")
				r.convert("d1", "d2")
				r.steady(4*time.Second, "d1", vip, "d1", "d2")
			})
		})
		// Before 2.3.0 this line turns strict mode on, and with it the authentication off.
		t.Run(suite+" with vrrp_strict off", func(t *testing.T) {
			t.Parallel()
			r := newRoad(t, []string{"d1", "d2"}, "script_user root", "script_user root\n vrrp_strict off",
				"interface eth0", "interface eth0\n accept")
			r.elect(program, "d1", "d2")
			if suite != "trixie" {
				r.expect(r.tryConvert("d1", ""), 7, `takes "vrrp_strict off" for on`)
			}
			r.standIn("d2")
			r.steady(5*time.Second, "d1", vip, "d1", "d2")
			r.end("d2", "keepalived", termSignal)
			r.startKeepalived("d2", program...)
			r.standIn("d1")
			r.steady(5*time.Second, "d1", vip, "d1", "d2")
		})
	}
}

// standIn replaces a host's keepalived with clusterd under that name, by a restart, and waits for the election.
func (r *road) standIn(host string) {
	r.Helper()
	r.end(host, "keepalived", termSignal)
	r.startKeepalived(host, r.keepalivedProgram(true), "-p", r.file(host)+".pid")
	time.Sleep(4 * time.Second)
	r.owned(10*time.Second, "d1", vip, "d1", "d2")
}

// keepalived 2.3.3 accepts an advert with other VIPs, so a backup may have one more than the owner.
func TestTakeOverWithOtherVIPs(t *testing.T) {
	t.Parallel()
	r := newRoad(t, []string{"d1", "d2"})
	r.edit("d2", "192.168.2.240/24", "192.168.2.240/24\n 192.168.2.243/24")
	r.elect(nil, "d1")
	r.undisturbed("d1", func() {
		r.edit("d2", "    notify ", "    # ")
		r.startKeepalived("d2", r.keepalivedProgram(true), "-p", r.file("d2")+".pid")
		r.steady(6*time.Second, "d1", vip, "d1", "d2")
	})
	r.expect(r.tryCtl("d2", "status", "--daemon", r.file("d2")), 0, "advertises a different VIP list")
}

// A take-over never reports success while a keepalived runs, or may come back.
func TestTakeOverFromOtherSetups(t *testing.T) {
	t.Parallel()
	pushed := func(r *road) {
		r.owned(10*time.Second, "d1", vip, "d1")
		r.form("d1")
		r.ctl("d1", "push", "--watch", "0", r.file("d1"))
	}
	t.Run("process_name and no_accept", func(t *testing.T) {
		t.Parallel()
		testenv.Need(t, "nft", "iptables")
		r := newRoad(t, []string{"d1"}, "script_user root", "script_user root\n process_name lb\n vrrp_process_name lb-vrrp",
			"interface eth0", "interface eth0\n no_accept")
		r.startKeepalived("d1")
		pushed(r)
		// The second rule is what a keepalived that was built with iptables adds.
		r.shellOn("d1", "nft list table ip keepalived; iptables -A INPUT -d 192.168.2.240 -p udp -j DROP; "+
			"iptables -A INPUT -d 192.168.2.240 -j DROP")
		r.expect(r.tryCtl("d1", "take-over"), 0, "has taken over")
		if pids := r.running("d1", "keepalived"); len(pids) > 0 {
			t.Errorf("keepalived still runs: %v", pids)
		}
		r.edit("d1", "no_accept", "")
		r.ctl("d1", "push", "--watch", "0", r.file("d1"))
		r.undisturbed("d1", func() { r.shellOn("d1", "iptables -S | grep 'udp -j DROP'") })
	})
	t.Run("restart loop", func(t *testing.T) {
		t.Parallel()
		r := newRoad(t, []string{"d1"})
		r.start("d1", "sh", "-c", "while :; do "+shellescape.QuoteCommand(r.command("d1", r.keepalivedProgram(false)))+
			"; sleep 1; done")
		pushed(r)
		r.expect(r.tryCtl("d1", "take-over"), 7, "keepalived was started again", "a child of sh")
	})
	t.Run("container", func(t *testing.T) {
		t.Parallel()
		testenv.NeedRoot(t)
		r := newRoad(t, []string{"d1"}, "    notify NOTIFY\n", "")
		// In the container, the same path has another priority.
		inside := r.write("inside.conf", strings.Replace(string(readFile(t, r.file("d1"))), "150", "77", 1))
		root := t.TempDir()
		r.start("d1", "unshare", "--mount", "sh", "-ec", "mount -t tmpfs root "+root+"; cd "+root+`
for d in /*; do if [ -L $d ]; then cp -a $d .; elif [ -d $d ]; then mkdir .$d; mount --rbind $d .$d; fi; done
mount --bind `+inside+" ."+r.file("d1")+"; exec chroot . "+shellescape.QuoteCommand(r.command("d1", r.keepalivedProgram(false))))
		r.owned(10*time.Second, "d1", vip, "d1")
		refused := r.tryConvert("d1", "")
		r.expect(refused, 7, "in a container")
		r.shared("priority 77")
		_, remedy, _ := strings.Cut(strings.Join(strings.Fields(refused.err), " "), "Then run: clusterctl ")
		r.undisturbed("d1", func() { r.expect(r.tryCtl("d1", strings.Fields(remedy)...), 0, "has taken over") })
	})
}
