package netnstests

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// finding is one of clusterctl doctor -o json.
type finding struct{ Check, Found, Fix, Note string }

// paste runs a script on a host. What it writes into /etc/sysctl.d nobody else sees.
func (w *world) paste(host, script string) error {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, ctlLimit)
	defer cancel()
	cmd := w.lab.Host(host).Command(ctx, "unshare", "-m", "sh", "-ec", "mount -t tmpfs none /etc/sysctl.d\n"+script)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return errors.New(script + ": " + err.Error() + ": " + string(out))
	}
	return nil
}

// finds has a host looked at from another one, and returns what a check has found.
func (w *world) finds(from, check string, args ...string) *finding {
	w.Helper()
	r := w.tryCtl(from, append([]string{"doctor", "-o", "json"}, args...)...)
	var got struct {
		Reports []struct{ Findings []finding }
	}
	if err := json.Unmarshal([]byte(r.out), &got); err != nil || len(got.Reports) != 1 {
		w.Fatalf("clusterctl doctor %v on %s: %v, %v", args, from, r, err)
	}
	for _, f := range got.Reports[0].Findings {
		if f.Check == check {
			return &f
		}
	}
	return nil
}

// mended breaks a host, wants that found, pastes the command, and wants it gone.
func (w *world) mended(host, broken, from, check string, args ...string) {
	w.Helper()
	if f := w.finds(from, check, args...); f != nil {
		w.Fatalf("%s finds on a good host: %+v", check, *f)
	}
	if err := w.paste(host, broken); err != nil {
		w.Fatal(err)
	}
	f := w.finds(from, check, args...)
	if f == nil || f.Fix == "" {
		w.Fatalf("after %q %s finds %+v", broken, check, f)
	}
	if err := w.paste(host, f.Fix); err != nil {
		w.Fatal(err)
	}
	if f := w.finds(from, check, args...); f != nil {
		w.Errorf("after its own command %s finds %+v", check, *f)
	}
}

// Any director says what is wrong with another one's host, whose workers look.
func TestDoctorOfAnotherDirector(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "nft", "unshare", "sysctl")
	w := newWorld(t, "d1", "d2")
	w.form("d1", "d2")
	w.ctl("d1", "push", w.example("vip-only.conf"), "-m", "first")
	w.mended("d2", `nft 'add table inet f; add chain inet f in { type filter hook input priority 0; policy drop; };
add rule inet f in tcp dport 8377 accept; add rule inet f in ct state established accept; add rule inet f in icmp type echo-request accept'`,
		"d1", "vrrp-filter", "d2")
	w.mended("d2", "ip addr add "+vip.String()+"/32 dev lo", "d1", "vip-on-lo", "d2")
	// a tunnel on the way takes less than the card promises
	w.mended("d1", "ip route add "+addresses["d2"]+"/32 dev eth0 mtu lock 1400", "d1", "mtu", "d1")
}

// Before a host becomes a director of anything: who else is on the segment.
func TestDoctorHearsOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1", "d2")
	conf := w.example("lvs-dr.conf")
	w.keepalived("d1", conf)
	w.owned(15*time.Second, "d1", vip, "d1", "d2")
	if f := w.finds("d2", "vrid", "-f", conf, "--node", "d2"); f != nil {
		t.Errorf("another one with the same file is a stranger: %+v", *f)
	}
	text, err := os.ReadFile(conf)
	if err != nil {
		t.Fatal(err)
	}
	other := w.write("other.conf", strings.ReplaceAll(string(text), vip.String(), "192.168.2.241"))
	f := w.finds("d2", "vrid", "-f", other, "--node", "d2")
	if f == nil || !strings.Contains(f.Found, addresses["d1"]) || !strings.Contains(f.Note, "1 is free") {
		t.Errorf("a VRID that is in use: %+v", f)
	}
	w.standalone("d2", conf)
	w.eventually(10*time.Second, "clusterd runs on d2", func() string {
		if len(w.running("d2", "clusterd")) == 0 {
			return "no clusterd"
		}
		return ""
	})
	if f := w.finds("d2", "adverts", "-f", conf, "--node", "d2"); f != nil {
		t.Errorf("adverts arrive, and %+v", *f)
	}
	if err := w.lab.Host("d1").Link(false); err != nil {
		t.Fatal(err)
	}
	if f := w.finds("d2", "adverts", "-f", conf, "--node", "d2", "--listen", "500ms"); f == nil {
		t.Error("the owner is gone, and nothing is found")
	}
}

// What doctor says of LVS is so: clients are cut off by what it finds, and served after its
// command.
func TestDoctorOfIPVS(t *testing.T) {
	if !inGuest(t) {
		return
	}
	testenv.Need(t, "iptables-legacy", "sysctl")
	w, users := lvsDR(t)
	w.form("d1")
	w.ctl("d1", "push", w.example("lvs-dr.conf"), "-m", "first")
	served := func(want bool, why string) {
		t.Helper()
		w.eventually(30*time.Second, why, func() string {
			for _, u := range users {
				if _, err := w.ask(u, vip); (err == nil) != want {
					return strings.TrimSpace(u.String() + ": " + errorText(err))
				}
			}
			return ""
		})
	}
	served(true, "clients are served")
	// A real server without the address of the service passes every check and swallows its clients.
	for _, rs := range []string{"rs1", "rs2"} {
		if err := w.lab.Host(rs).DeleteAddress("lo", vip.String()+"/32"); err != nil {
			t.Fatal(err)
		}
	}
	w.eventually(60*time.Second, "d1 tells of connections without an answer", func() string {
		for _, u := range users {
			go func() { _, _ = w.ask(u, vip) }()
		}
		if f := w.finds("d1", "unanswered"); f == nil || !strings.Contains(f.Note, "clusterctl doctor --vip "+
			vip.String()+":80") {
			time.Sleep(3 * time.Second)
			return "nothing found"
		}
		return ""
	})
	if got := w.tryCtl("d1", "doctor", "--vip", vip.String()); got.code != 2 || strings.Contains(got.out, "ip addr del") {
		t.Errorf("doctor takes the owner for a real server: %v", got)
	}
	for _, rs := range []string{"rs1", "rs2"} {
		f := w.finds(rs, "server-address", "--vip", vip.String()+":80")
		if f == nil {
			t.Fatal("a real server without the address is fine")
		}
		w.ctl(rs, strings.Fields(strings.TrimPrefix(f.Fix, "clusterctl "))...)
	}
	served(true, "clients are served again")
	for _, broken := range []string{
		"iptables-legacy -A INPUT -p tcp ! --syn -m conntrack --ctstate NEW -j DROP",
		"sysctl -w net.netfilter.nf_conntrack_tcp_loose=0; iptables-legacy -A INPUT -m conntrack --ctstate INVALID -j DROP",
	} {
		if err := w.paste("d1", broken); err != nil {
			t.Fatal(err)
		}
		served(false, "nobody is served after "+broken)
		f := w.finds("d1", "service-filter")
		if f == nil || f.Fix == "" {
			t.Fatalf("after %q service-filter finds %+v", broken, f)
		}
		if err := w.paste("d1", f.Fix); err != nil {
			t.Fatal(err)
		}
		served(true, "clients are served after "+f.Fix)
		if err := w.paste("d1", "iptables-legacy -F INPUT"); err != nil {
			t.Fatal(err)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return "served"
	}
	return err.Error()
}
