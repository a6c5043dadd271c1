package netnstests

import (
	"testing"

	"quorate/internal/harness/testenv"
)

// The command that doctor prints opens a port of the real firewalld at once, and also after a reload. It
// neither saves nor removes another program's runtime rule.
func TestFirewalldRemedy(t *testing.T) {
	t.Parallel()
	testenv.NeedRoot(t)
	const ban = `-rich-rule='rule family=ipv4 source address=203.0.113.7 drop'`
	s := newGraySite(newWorld(t), false, pair...)
	prepareFirewalld(s, "d1")
	runFirewalld(s, "d1")
	wantPort := func(open bool, when string) {
		t.Helper()
		if got := s.connects("d2", "d1", "80"); got != open {
			t.Fatalf("%s: port 80 is open: %v", when, got)
		}
	}
	for _, zone := range []struct{ name, enter string }{
		{"the default zone", "true"},
		{"dmz", "firewall-cmd --permanent --zone=dmz --add-interface=eth0 && firewall-cmd --reload"},
	} {
		s.sh("d1", zone.enter+" && firewall-cmd --add"+ban)
		wantPort(false, "in "+zone.name)
		f := s.finds("d1", "server-filter", "--vip", vip.String()+":80")
		if f == nil || f.Fix == "" {
			t.Fatalf("in %s, doctor finds %+v", zone.name, f)
		}
		s.sh("d1", f.Fix)
		wantPort(true, "after "+f.Fix)
		s.sh("d1", "firewall-cmd --query"+ban+" && ! firewall-cmd --permanent --query"+ban)
		s.sh("d1", "firewall-cmd --reload")
		wantPort(true, "after "+f.Fix+" and a reload")
	}
}
