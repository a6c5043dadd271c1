package agent

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/memberkey"
)

// stuckStorage is one whose store takes for ever to open.
type stuckStorage struct {
	*memStorage
	end chan struct{}
}

func (s stuckStorage) Open(c storage.Config) (storage.Store, error) {
	<-s.end
	return s.memStorage.Open(c)
}

// Whoever is no member learns nothing of this director or its cluster, whatever is asked for and
// whatever state the director is in.
func TestStrangersLearnNothing(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	routes := []string{"GET /", "PUT /api/v1/none", "GET /api/v1/join", "GET /healthz"}
	for _, q := range (&Server{}).routes() {
		if q.Pattern != "/" {
			routes = append(routes, q.Pattern)
		}
	}
	path := "/var/lib/quorate-secret/raft/wal/0.wal"
	end := make(chan struct{})
	defer close(end)
	for state, prepare := range map[string]func(*memStorage, string, *Config, *member){
		"open":      func(*memStorage, string, *Config, *member) {},
		"no quorum": func(st *memStorage, _ string, _ *Config, _ *member) { st.down = true },
		"closed": func(st *memStorage, _ string, _ *Config, m *member) {
			st.openErr = fmt.Errorf("open %s: no space left on device; d2 (10.0.0.12:8377) knows more", path)
			m.damaged = true
		},
		"starting": func(st *memStorage, _ string, c *Config, m *member) {
			c.Storage, c.OpenPatience, m.damaged = stuckStorage{st, end}, time.Millisecond, true
		},
		"removed": func(_ *memStorage, dir string, _ *Config, m *member) {
			if err := os.WriteFile(filepath.Join(dir, identity.RemovalName),
				cluster.JSON(api.Removal{Time: time.Now()}),
				0o600); err != nil {
				t.Fatal(err)
			}
			m.damaged = true
		},
	} {
		st, dir := newMemStorage(), filepath.Join(t.TempDir(), "d1")
		res, err := enroll.Init(enroll.InitOptions{Cluster: "secretlab", Name: "alphaname",
			Address:  freeAddress(t),
			StateDir: dir,
			Storage:  st, Now: time.Now()})
		if err != nil {
			t.Fatal(err)
		}
		used := mustParse(t, res.Token)
		for _, kv := range st.m.Range(identity.KeyTokens) {
			st.m.Apply(cluster.Txn{Then: []cluster.Op{{Key: kv.Key,
				Value: cluster.JSON(api.TokenRecord{Expires: time.Now().Add(time.Hour),
					Admitted: []api.Host{{Name: "betaname", Address: "10.0.0.12:8377"}}})}}})
		}
		m := startMember(t, st, dir, func(c *Config, m *member) {
			c.Version = "v1.2.3"
			prepare(st, dir, c, m)
		})
		key, err := memberkey.New()
		if err != nil {
			t.Fatal(err)
		}
		cert, err := memberkey.Certificate(key, "alphaname")
		if err != nil {
			t.Fatal(err)
		}
		for who, certs := range map[string][]tls.Certificate{"no key": nil, "unknown key": {cert}} {
			cfg := keyless(t, m)
			cfg.Certificates = certs
			c, err := tlsDial(t.Context(), m.addr, cfg)
			if err != nil {
				t.Fatal(err)
			}
			if name := c.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.String(); strings.Contains(name,
				"alphaname") {
				t.Errorf("the certificate is of %s", name)
			}
			_ = c.Close()
			client := &http.Client{Transport: &http.Transport{TLSClientConfig: cfg},
				CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
			ask := func(route, body string) string {
				method, where, _ := strings.Cut(strings.NewReplacer("{n}", "1", "{hash}", "a", "{name}",
					"x").Replace(route), " ")
				req, err := http.NewRequestWithContext(t.Context(), method, "https://"+m.addr+where,
					strings.NewReader(body))
				if err != nil {
					t.Fatal(err)
				}
				r, err := client.Do(req)
				if err != nil {
					t.Fatalf("%s, %s, %s: %v", state, who, route, err)
				}
				defer r.Body.Close()
				var b bytes.Buffer
				_ = r.Header.Write(&b)
				if _, err := io.Copy(&b, r.Body); err != nil {
					t.Fatal(err)
				}
				for _, word := range []string{dir, path, "alphaname", "betaname", "secretlab", "10.0.0.12",
					m.addr,
					"v1.2.3", ".wal", "space left", "removed from"} {
					if strings.Contains(b.String(), word) {
						t.Errorf("%s, %s, %s %.40s: the answer has %q: %s", state, who, route, body, word, &b)
					}
				}
				if ok := where == "/healthz" &&
					method == http.MethodGet; (r.StatusCode == http.StatusOK) != ok {
					t.Errorf("%s, %s, %s: %s", state, who, route, r.Status)
				}
				return b.String()
			}
			for _, r := range routes {
				ask(r, "{}")
			}
			wrong := used
			wrong.Secret[0] ^= 1
			for _, tok := range []identity.Token{wrong, used} {
				ask("POST /api/v1/join",
					string(cluster.JSON(enroll.Request{Secret: tok.Secret[:], Name: "x",
						Address: "10.0.0.99:1",
						Nonce:   strings.Repeat("0", enroll.NonceLen)})))
			}
			client.CloseIdleConnections()
		}
	}
}
