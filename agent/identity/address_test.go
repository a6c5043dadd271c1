package identity

import (
	"strings"
	"testing"
)

func TestCheckAddress(t *testing.T) {
	for a, want := range map[string]string{
		"10.0.0.1:8470": "", "[fd00::1]:8470": "", "d1.example:1": "",
		"10.0.0.1": "want HOST:PORT", ":8470": "no host", "0.0.0.0:8470": "cannot connect",
		"[::]:8470":  "cannot connect",
		"10.0.0.1:0": "not a number from 1", "10.0.0.1:65536": "not a number", "10.0.0.1:http": "not a number",
		"10.0.0.1:08": "not a number",
		"a b:8470":    "not a host name", "[fe80::1%eth0]:8470": "not a host name",
	} {
		err := CheckAddress(a)
		if (want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", a, err, want)
		}
	}
	for a, want := range map[string]string{"10.0.0.1": "10.0.0.1:8377", "fd00::1": "[fd00::1]:8377", "d1": "d1:8377",
		"d1:99": "d1:99", "[fd00::1]": "[fd00::1]:8377"} {
		if got := WithPort(a); got != want {
			t.Errorf("WithPort(%q) = %q, want %q", a, got, want)
		}
	}
}

func TestCheckName(t *testing.T) {
	for n, ok := range map[string]bool{"d1": true, "lb-1.fra_2": true, "": false, "-x": false, "a b": false,
		"a/b": false, "é": false, strings.Repeat("x", 64): false} {
		if err := CheckName(n); (err == nil) != ok {
			t.Errorf("%q: %v", n, err)
		}
	}
}
