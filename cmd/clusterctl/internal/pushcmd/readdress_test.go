package pushcmd

import "testing"

func TestReplaceAddresses(t *testing.T) {
	swap, err := parseReplacements([]string{"10.0.0.1=10.0.0.2", "10.0.0.2=10.0.0.1", "fd00::1=fd00::9"})
	if err != nil {
		t.Fatal(err)
	}
	const (
		text = "unicast_src_ip 10.0.0.1\r\nunicast_peer {10.0.0.2} " +
			"10.0.0.10 110.0.0.1 \"10.0.0.1/24\" FD00:0::1 fd00::1:2#"
		want = "unicast_src_ip 10.0.0.2\r\nunicast_peer {10.0.0.1} " +
			"10.0.0.10 110.0.0.1 \"10.0.0.2/24\" fd00::9 fd00::1:2#"
	)
	if got := replaceAddresses(text, swap); got != want {
		t.Errorf("got %q", got)
	}
	for _, bad := range [][]string{{"10.0.0.1"}, {"10.0.0.1="}, {"d1=10.0.0.1"}, {"::1=::2", "::1=::3"}} {
		if _, err := parseReplacements(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
