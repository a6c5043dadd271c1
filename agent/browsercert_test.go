package agent

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/agent/browser"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/internal/harness/testenv"
	"quorate/internal/harness/testenv/certtest"
)

// Real clients offer Ed25519, and must still get the operator's certificate. Those that know the director by its key
// must not, and a user's key opens the API with either certificate.
func TestOperatorsCertificateIsServed(t *testing.T) {
	testenv.Need(t, "curl", "openssl")
	t.Parallel()
	_, ms := testCluster(t, 2)
	m, dir := ms[0], t.TempDir()
	user := newUser(t, m, api.UserRequest{Name: "alice", Role: api.Viewer})
	cert, key, err := user.PEM()
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	own := certtest.PEM(t, certtest.Issue(t, "operator", nil, now.Add(-time.Hour), now.AddDate(1, 0, 0)))
	for path, text := range map[string][]byte{filepath.Join(m.dir, browser.File): own,
		filepath.Join(dir, "ca.pem"): own, filepath.Join(dir, "user.pem"): append(cert, key...)} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	curl := "curl --noproxy * -sS --cacert ca.pem --connect-to ::" + m.addr + " "
	const site = " https://127.0.0.1" // the certificate's name
	const login, status = site + "/login", site + "/api/v1/status"
	handshake := "openssl s_client -connect " + m.addr
	for command, want := range map[string]string{
		curl + login:                                      "<html",
		curl + "--http1.1" + login:                        "<html",
		curl + "--tlsv1.3" + login:                        "<html",
		curl + "--tls-max 1.2" + login:                    "<html",
		curl + "--cert user.pem" + status:                 `"verdict"`,
		curl + status:                                     "not found", // the dashboard has no API
		handshake:                                         "operator",
		handshake + " -servername d1.test":                "operator",
		handshake + " -servername " + identity.ServerName: "ed25519",
	} {
		args := strings.Fields(command)
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(strings.ToLower(string(out)), want) {
			t.Errorf("%s: %v, want %s in\n%s", command, err, want, out)
		}
	}
	remote, err := user.Client()
	if err != nil {
		t.Fatal(err)
	}
	defer remote.Close()
	if _, err := remote.Node(t.Context()); err != nil {
		t.Errorf("clusterctl: %v", err)
	}
	if _, err := ms[1].server.fleet.Client(identityOf(t, m).Self()).Node(t.Context()); err != nil {
		t.Errorf("a member: %v", err)
	}
}
