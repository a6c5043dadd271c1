package conncmd

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/datadriven"

	"quorate/api"
	"quorate/ipvs"
)

// TestVerifyGolden compares kernels. A line is a look: the connections that go through d1, and
// after each director's name those that its kernel has, as SERVER/PORT: the last byte of the real
// server's address, and the client's port.
//
//	living: 21/1 21/2 d1: 21/1 21/2 d2: 21/1
func TestVerifyGolden(t *testing.T) {
	datadriven.RunTest(t, "testdata/verify.txt", func(t *testing.T, d *datadriven.TestData) string {
		var k kernels
		var odd map[mismatch]bool
		for line := range strings.Lines(d.Input) {
			k = kernels{all: map[string][]api.Conn{}}
			node := ""
			for _, w := range strings.Fields(line) {
				if name, is := strings.CutSuffix(w, ":"); is {
					if node = name; node != "living" {
						k.all[node] = nil
					}
					continue
				}
				var server, port int
				if _, err := fmt.Sscanf(w, "%d/%d", &server, &port); err != nil {
					d.Fatalf(t, "%s: %v", w, err)
				}
				at := func(host, port int) netip.AddrPort {
					return netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(host)}), uint16(port))
				}
				c := api.Conn{On: "d1", Conn: ipvs.Conn{Protocol: "TCP", Client: at(9, port),
					Virtual: at(80, 80),
					Server:  at(server, 80)}}
				if node == "living" {
					k.served = append(k.served, c)
				} else {
					k.all[node] = append(k.all[node], c)
				}
			}
			odd = persistent(odd, k.mismatches())
		}
		var b strings.Builder
		x := k.compare(odd)
		showComparison(&b, x)
		fmt.Fprintf(&b, "whole: %v\n", x.complete())
		return b.String()
	})
}

// A connection that is on its way to a kernel is not missing, even if one look takes all the time.
func TestVerifyLooksTwice(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		var got api.Conns
		if asked.Add(1) != 2 { // the first look at the kernel of d2
			got.Conns = []api.Conn{{On: "d1", Conn: ipvs.Conn{Protocol: "TCP"}}}
		}
		_ = json.NewEncoder(w).Encode(got)
	}))
	_ = server.Listener.Close()
	server.Listener = ln
	server.Start()
	defer server.Close()
	cl := api.NewClient(socket)
	defer cl.Close()
	if x, err := verifyAll(t.Context(), cl, []string{"d2"}, 0); err != nil || !x.complete() {
		t.Errorf("%+v, %v", x, err)
	}
}

// TestNarrower asks for fewer clients until few enough are left.
func TestNarrower(t *testing.T) {
	for client, want := range map[string]string{
		"192.0.2.9:99":       "192.0.0.0/8 192.0.0.0/16 192.0.2.0/24 192.0.2.9 192.0.2.9:99",
		"[2001:db8:1::9]:99": "2001:db8::/32 2001:db8:1::/64 2001:db8:1::/96 2001:db8:1::9 [2001:db8:1::9]:99",
	} {
		var e ipvs.Endpoint
		var got []string
		for e.Port == 0 {
			e = narrower(e, netip.MustParseAddrPort(client))
			got = append(got, e.String())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", client, got, want)
		}
	}
}
