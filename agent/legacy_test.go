package agent

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/internal/legacy"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/memberkey"
)

const firstRelease = "506b534"

// These tests share the addresses of one archive, so they run one after another.
func TestUpgradeFrom506b534(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("trust", upgradeEndsTrustInTheAuthority)
	t.Run("late", upgradeWithALateDirector)
	t.Run("lost", upgradeWithALostDirector)
	t.Run("recover", upgradeWithALostMajority)
	t.Run("single", upgradeOfASingleDirector)
	t.Run("removed", upgradeOfRemovedDirectors)
}

// upgraded waits until the directors have deleted the files of 506b534.
func (f *fixture) upgraded(ms ...*member) {
	f.Helper()
	for _, m := range ms {
		poll.Eventually(f, m.name+" completes the upgrade", func() error {
			if _, err := os.Stat(filepath.Join(m.dir, firstRelease)); !errors.Is(err, fs.ErrNotExist) {
				return errors.New("the old files are still there")
			}
			return nil
		})
	}
}

// waitsFor waits until status names the directors that are not upgraded, with a remedy that ends as
// given. Each director updates its remedy by itself, once it has noticed the quorum.
func (f *fixture) waitsFor(m *member, names, remedy string) {
	f.Helper()
	poll.Eventually(f, "status on "+m.name+" names "+names, func() error {
		s, err := health.Of(f.Context(), m.Client)
		if err != nil {
			return err
		}
		for _, p := range s.Problems {
			if strings.Contains(p.Text, "upgrade from release 0.6.0 is waiting for "+names+".") &&
				strings.HasSuffix(p.Todo, remedy) {
				return nil
			}
		}
		return fmt.Errorf("%+v", s.Problems)
	})
	if _, err := os.Stat(filepath.Join(m.dir, firstRelease, "ca.crt")); err != nil {
		f.Errorf("the old files are gone before the upgrade is complete: %v", err)
	}
}

// authority returns the CA from the raft snapshot of the unconverted d1, and its key as stored there.
func (f *fixture) authority() (ca tls.Certificate, stored string) {
	f.Helper()
	for _, content := range tree(f.T, filepath.Join(f.dir, "d1/raft/raft/snap")) {
		var pair struct{ Cert, Key []byte }
		found := regexp.MustCompile(`\{"cert":"[^"]+","key":"([^"]+)"\}`).FindStringSubmatch(content)
		if found != nil && json.Unmarshal([]byte(found[0]), &pair) == nil {
			if ca, err := tls.X509KeyPair(pair.Cert, pair.Key); err == nil {
				return ca, found[1]
			}
		}
	}
	f.Fatal("no certificate authority in the store")
	return ca, ""
}

// statusOf asks a director for its status with a client certificate, and returns the HTTP status.
func (f *fixture) statusOf(m *member, cert tls.Certificate) int {
	f.Helper()
	tr := &http.Transport{TLSClientConfig: memberkey.ClientTLS(cert, identityOf(f.T, m).Self().Key,
		identity.ProtoHTTP, func() error { return errors.New("another key") })}
	defer tr.CloseIdleConnections()
	res, err := (&http.Client{Transport: tr}).Get("https://" + m.addr + "/api/v1/node")
	if err != nil {
		f.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	return res.StatusCode
}

// After the upgrade nothing that 506b534 trusted is accepted, even after a restart.
func upgradeEndsTrustInTheAuthority(t *testing.T) {
	f := openFixture(t, firstRelease)
	ca, storedKey := f.authority()
	oldCert, err := tls.X509KeyPair([]byte(f.read("d2/node.crt")), []byte(f.read("d2/node.key")))
	if err != nil {
		t.Fatal(err)
	}
	// The conversion leaves the provisional key of d2 in its key file for a minute.
	if _, err := legacy.Open(filepath.Join(f.dir, "d2")); err != nil {
		t.Fatal(err)
	}
	d2, err := identity.LoadIdentity(filepath.Join(f.dir, "d2"))
	if err != nil {
		t.Fatal(err)
	}
	provisional, err := memberkey.Certificate(d2.Former[0], "d2")
	if err != nil {
		t.Fatal(err)
	}
	pub, key, _ := ed25519.GenerateKey(rand.Reader)
	successor, err := memberkey.Succeed(provisional, key, "d2")
	if err != nil {
		t.Fatal(err)
	}
	fresh, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: big.NewInt(1),
		Subject:   pkix.Name{CommonName: "d2", SerialNumber: strconv.FormatUint(d2.ID, 10)},
		NotBefore: f.now().Add(-time.Hour), NotAfter: f.now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, ca.Leaf, pub, ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}

	ms := []*member{f.start("d1"), f.start("d2"), f.start("d3")}
	f.upgraded(ms...)
	refused := func() {
		t.Helper()
		if code := f.statusOf(ms[0], d2.Cert); code != http.StatusOK {
			t.Errorf("d2 itself gets status %d", code)
		}
		for what, cert := range map[string]tls.Certificate{
			"the old certificate of d2": oldCert, "the CA itself": ca, "the provisional key of d2": provisional,
			"a key signed with the provisional key": successor,
			"a fresh certificate from the CA":       {Certificate: [][]byte{fresh, ca.Leaf.Raw}, PrivateKey: key},
		} {
			if code := f.statusOf(ms[0], cert); code != http.StatusForbidden {
				t.Errorf("%s gets status %d", what, code)
			}
		}
	}
	refused()

	join := func(token string) error {
		return second(enroll.Join(t.Context(), enroll.JoinOptions{Token: token, Name: "d7",
			Address: freeAddress(t), StateDir: t.TempDir(), Now: f.now, Timeout: waitLimit}))
	}
	old := strings.TrimSpace(f.read("token"))
	wantCode(t, join(old), api.CodeUsage, "created by an older release (0.6.0)")
	raw, _ := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(old, "quorate1."))
	var fields struct{ S []byte }
	if err := json.NewDecoder(bytes.NewReader(raw)).Decode(&fields); err != nil {
		t.Fatal(err)
	}
	token, _ := identity.NewToken([]cluster.Member{identityOf(t, ms[0]).Self()})
	copy(token.Secret[:], fields.S)
	wantCode(t, join(token.String()), api.CodeDenied, "join token")
	if list, err := ms[0].Tokens(t.Context()); err != nil || len(list) > 0 {
		t.Errorf("join tokens: %+v %v", list, err)
	}

	for _, m := range ms {
		m.stop()
		for path, content := range tree(t, m.dir) {
			if block, _ := pem.Decode([]byte(content)); strings.Contains(content, storedKey) ||
				block != nil && strings.HasSuffix(path, ".crt") {
				t.Errorf("%s still has a key or certificate of 506b534", path)
			}
		}
	}
	ms[0] = f.start("d1")
	refused()
}

// One director alone serves its history and waits. Two push. The third catches up whenever it
// starts, although it has missed a push of 506b534 and every certificate has expired.
func upgradeWithALateDirector(t *testing.T) {
	f := openFixture(t, firstRelease)
	f.skew += 20 * 365 * 24 * time.Hour
	d1 := f.start("d1")
	f.hasHistory(d1, 4)
	f.waitsFor(d1, "d2, d3", "on d2, d3: install this release, then systemctl restart clusterd")
	d2 := f.start("d2")
	f.pushes(d2, 5, d1, d2)
	f.waitsFor(d2, "d3", "clusterctl member remove d3")
	d1.stop()
	d1 = f.start("d1")
	d3 := f.start("d3")
	f.upgraded(d1, d2, d3)
	f.agree(d1, d2, d3)
	f.hasHistory(d3, 4)
	f.pushes(d3, 6, d1, d2, d3)
}

// A director that never starts is removed or replaced, which completes the upgrade.
func upgradeWithALostDirector(t *testing.T) {
	for _, how := range []string{"remove", "replace"} {
		t.Run(how, func(t *testing.T) {
			f := openFixture(t, firstRelease)
			ms := []*member{f.start("d1"), f.start("d2")}
			f.waitsFor(ms[0], "d3", "")
			poll.Eventually(t, "d1 and d2 have replaced their keys", func() error {
				return second(os.Stat(filepath.Join(ms[0].dir, firstRelease, "tokens-revoked")))
			})
			f.pushes(ms[0], 5, ms...)
			if how == "remove" {
				if _, err := ms[0].RemoveMember(t.Context(), "d3"); err != nil {
					t.Fatal(err)
				}
			} else {
				token, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour, Replaces: "d3"})
				if err != nil {
					t.Fatal(err)
				}
				if _, err := enroll.Join(t.Context(), enroll.JoinOptions{Token: token.Token, Name: "d3",
					Address: freeAddress(t), StateDir: filepath.Join(f.dir, "new"), Now: f.now,
					Timeout: waitLimit}); err != nil {
					t.Fatal(err)
				}
				ms = append(ms, f.start("new"))
			}
			f.upgraded(ms...)
			f.agree(ms...)
			f.pushes(ms[1], 6, ms...)
		})
	}
}

// If the majority never starts, clusterctl recover completes the upgrade.
func upgradeWithALostMajority(t *testing.T) {
	f := openFixture(t, firstRelease)
	d1 := f.start("d1")
	f.waitsFor(d1, "d2, d3", "")
	if _, err := d1.Recover(t.Context(), []string{"d2", "d3"}, true); err != nil {
		t.Fatal(err)
	}
	f.upgraded(d1)
	f.agree(d1)
	poll.Eventually(t, "d1 no longer trusts the provisional keys", func() error {
		me, err := d1.Me(t.Context())
		if err == nil && len(me.Members) != 1 {
			err = fmt.Errorf("it trusts %+v", me.Members)
		}
		return err
	})
	f.hasHistory(d1, 4)
	f.pushes(d1, 5, d1)
}

func upgradeOfASingleDirector(t *testing.T) {
	f := openFixture(t, firstRelease)
	if err := identity.CheckFree(filepath.Join(f.dir, "solo")); err == nil ||
		!strings.Contains(err.Error(), "start clusterd to convert it") {
		t.Errorf("init and join get %v", err)
	}
	solo := f.start("solo")
	f.upgraded(solo)
	f.agree(solo)
	f.hasHistory(solo, 1)
	f.pushes(solo, 2, solo)
}

// Directors that 506b534 removed have the CA key, but stay removed and give up their VIPs.
func upgradeOfRemovedDirectors(t *testing.T) {
	f := openFixture(t, firstRelease)
	ms := []*member{f.start("d1"), f.start("d2"), f.start("d3")}
	for _, m := range []*member{f.start("d4"), f.start("d5")} {
		poll.Eventually(t, m.name+" learns of its removal", func() error {
			n, err := m.Node(t.Context())
			if err == nil && (n.Removed == nil || n.Generation.Author != "clusterd") {
				err = fmt.Errorf("%+v", n)
			}
			return err
		})
		f.upgraded(m)
		if code := f.statusOf(ms[0], identityOf(t, m).Cert); code != http.StatusForbidden {
			t.Errorf("%s gets status %d", m.name, code)
		}
	}
	f.agree(ms...)

	// d6 never received the CA key, so it cannot be converted.
	dir := filepath.Join(f.dir, "d6")
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	err := Run(ctx, Config{StateDir: dir, RunDir: shortDir(t)})
	if err == nil || !strings.Contains(err.Error(), "never received the cluster's data: rejoin this director") {
		t.Errorf("d6: %v", err)
	}
	if entries, _ := os.ReadDir(dir); slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return strings.HasPrefix(e.Name(), firstRelease)
	}) {
		t.Errorf("the failed conversion has left %v", entries)
	}
}
