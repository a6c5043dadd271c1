package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorate/internal/program/console"
)

// TestProbe runs the checks of a file against servers of this test, and takes the digest of a page
// as genhash does.
func TestProbe(t *testing.T) {
	t.Parallel() // after the tests that change directory, which a thread that has started a script does not follow
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "well\n")
	}))
	defer s.Close()
	at := netip.MustParseAddrPort(s.Listener.Addr().String())
	run := func(args ...string) (string, int) {
		var out, err bytes.Buffer
		code := execute(t.Context(), args, console.Streams{In: strings.NewReader(""), Out: &out, Err: &err})
		return regexp.MustCompile(`[0-9.]+(µs|ms|s) +`).ReplaceAllString(out.String(),
			"TOOK ") + err.String(), code
	}
	out, code := run("genhash", "-s", at.Addr().String(), "-p", fmt.Sprint(at.Port()))
	if out != "1b42a11f5f647e53d20da8c8f57a9f02\n" || code != 0 { // printf 'well\n' | md5sum
		t.Errorf("genhash: %d %s", code, out)
	}
	file := filepath.Join(t.TempDir(), "k.conf")
	text := fmt.Sprintf(`virtual_server 192.0.2.1 80 {
	lb_algo rr
	lb_kind NAT
	protocol TCP
	real_server %[1]s %[2]d {
		HTTP_GET {
			url {
				path /
				digest %[3]s
			}
		}
		MISC_CHECK {
			misc_path "/bin/sh -c 'exit 7'"
			misc_dynamic
		}
	}
	real_server %[1]s 9 {
		TCP_CHECK {
		}
	}
	real_server 127.0.0.2 80 {
	}
}
`, at.Addr(), at.Port(), strings.TrimSpace(out))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"":             "HTTP_GET good GET /: status 200|MISC_CHECK good sh exited with status 7, so misc_dynamic sets weight 5 (status minus 2)|TCP_CHECK FAILED connection refused|- good has no health check",
		"127.0.0.2":    "- good has no health check",
		at.String():    "HTTP_GET good GET /: status 200|MISC_CHECK good",
		"203.0.113.99": "no virtual_server has the real_server 203.0.113.99",
	} {
		out, code := run(append([]string{"probe", "-f", file}, strings.Fields(args)...)...)
		flat := strings.Join(strings.Fields(strings.ReplaceAll(out, "TOOK ", "")), " ")
		for _, w := range strings.Split(want, "|") {
			if !strings.Contains(flat, w) {
				t.Errorf("probe %s lacks %q:\n%s", args, w, out)
			}
		}
		if wantCode := map[string]int{"": 1, "203.0.113.99": 2}[args]; code != wantCode {
			t.Errorf("probe %s: exit code %d, want %d", args, code, wantCode)
		}
	}
	const script = "vrrp_script chk {\n script /bin/false\n}\n"
	for text, want := range map[string]string{script: "vrrp_script chk  FAILED", script + text: "clusterctl probe chk"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, code := run("probe", "-f", file); code != 1 || !strings.Contains(out, want) {
			t.Errorf("exit code %d, want 1 and %q:\n%s", code, want, out)
		}
	}
}
