package agent

import (
	"bufio"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/internal/harness/testenv"
)

// A remote client that stops reading, as behind a pager, still gets the whole answer.
func TestClientMayPause(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := realCluster(t, 1)[0]
	cert, err := newUser(t, m, api.UserRequest{Name: "reader", Role: api.Viewer}).Certificate()
	if err != nil {
		t.Fatal(err)
	}
	cfg := keyless(t, m)
	cfg.Certificates = []tls.Certificate{cert}
	c, err := tlsDial(t.Context(), m.addr, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const requests = 100 // their answers overflow the sockets' buffers
	if _, err := io.WriteString(c, strings.Repeat("GET /api/v1/openapi.json HTTP/1.1\r\nHost: d1\r\n\r\n", requests)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(15 * time.Second) // twice the time after which a raft connection is dead
	r := bufio.NewReader(c)
	for i := range requests {
		res, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatalf("answer %d: %v", i, err)
		}
		_, err = io.Copy(io.Discard, res.Body)
		_ = res.Body.Close()
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("answer %d: %s, %v", i, res.Status, err)
		}
	}
}
