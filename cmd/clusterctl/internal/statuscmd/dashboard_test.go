package statuscmd

import "testing"

// TestLocalAuth: only the printed token is accepted.
func TestLocalAuth(t *testing.T) {
	d := localAuth{"token", "pass"}
	if pass, _, err := d.login(nil, "token"); err != nil || !d.accepts(pass) {
		t.Error(pass, err)
	}
	for _, wrong := range []string{"", "pass", "tokens"} {
		if _, _, err := d.login(nil, wrong); err == nil || wrong != "pass" && d.accepts(wrong) {
			t.Errorf("%q opens", wrong)
		}
	}
}

// TestListenLoopback: the page is for this machine only.
func TestListenLoopback(t *testing.T) {
	for address, good := range map[string]bool{"127.0.0.1:0": true, "localhost:0": true, ":0": false,
		"0.0.0.0:0": false} {
		l, err := listenLoopback(t.Context(), address)
		if (err == nil) != good {
			t.Errorf("%s: %v", address, err)
		}
		if err == nil {
			l.Close()
		}
	}
}
