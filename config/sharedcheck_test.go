package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// checkedTwice returns a file with one service of two real servers for each check block.
func checkedTwice(blocks ...string) Files {
	var b strings.Builder
	b.WriteString("global_defs {\nchecker_log_all_failures\n}\n")
	for i, block := range blocks {
		fmt.Fprintf(&b, "virtual_server 10.0.0.%d 80 {\nlb_algo rr\nlb_kind NAT\nprotocol TCP\n", i+1)
		for k := range 2 {
			fmt.Fprintf(&b, "real_server 10.1.%d.%d 80 {\n%s\n}\n", i, k+1, strings.ReplaceAll(block, ";", "\n"))
		}
		b.WriteString("}\n")
	}
	b.WriteString("SSL {\nca /ca.pem\n}\n")
	return Files{"k": b.String()}
}

func TestShareChecks(t *testing.T) {
	tests := []struct {
		block  string
		shared bool
	}{
		{"TCP_CHECK {;}", true},
		{"TCP_CHECK {;warmup 60;}", true}, // the default, but Set
		{"TCP_CHECK {;warmup 3;}", true},
		{"TCP_CHECK {;connect_port 81;}", true},
		{"TCP_CHECK {;log_all_failures off;}", true},
		{"TCP_CHECK {;connect_ip 10.9.9.9;}", false},
		{"TCP_CHECK {;bindto 10.9.9.9;}", false},
		{"TCP_CHECK {;bind_if eth0;}", false},
		{"HTTP_GET {;url {;path /;};}", true},
		{"HTTP_GET {;url {;path /a;};}", true},
		{"HTTP_GET {;url {;path /a;status_code 204;};}", true},
		{"HTTP_GET {;url {;path /a;status_code 205;};}", true},
		{"HTTP_GET {;url {;path /a;status_code 205;};url {;path /b;};}", true},
		{"HTTP_GET {;url {;path /;regex ok;};}", false},
		{"SSL_GET {;url {;path /;};}", true},
		{"MISC_CHECK {;misc_path /bin/true;}", false},
	}
	var blocks []string
	for _, tt := range tests {
		blocks = append(blocks, tt.block)
	}
	src := checkedTwice(blocks...)
	want, wantFound := Parse("k", src, Options{})
	if wantFound.HasErrors() {
		t.Fatal(wantFound.Text(src))
	}
	opt := Options{ShareChecks: true, Memo: &Memo{}}
	for range 2 { // the second parse uses the memo
		got, found := Parse("k", src, opt)
		if !reflect.DeepEqual(found, wantFound) || !reflect.DeepEqual(got.Patterns(), want.Patterns()) ||
			!reflect.DeepEqual(got.CheckSources(), want.CheckSources()) || got.UsedSSL() == nil {
			t.Error("sharing changed the diagnostics, or what the services refer to")
		}
		for i, tt := range tests {
			servers := got.VirtualServers[i].RealServers
			if shared := servers[0].Checks[0] == servers[1].Checks[0]; shared != tt.shared {
				t.Errorf("%s: shared is %v", tt.block, shared)
			}
			for n, r := range servers {
				a, b := r.Checks[0].For(r.Addr.V), want.VirtualServers[i].RealServers[n].Checks[0]
				if !a.SameAs(b) || a.Question() != b.Question() || a.Warmup.Set != b.Warmup.Set ||
					a.Warmup.V != b.Warmup.V || a.LogAllFailures.V != b.LogAllFailures.V {
					t.Errorf("%s: got %+v, want %+v", tt.block, a, b)
				}
			}
		}
	}
}
