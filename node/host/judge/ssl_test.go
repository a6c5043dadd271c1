package judge_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node/host/judge"
)

// A wrong password is an error for clusterctl check, for clusterd -t and for a push, if a check uses
// the key.
func TestSSLPassword(t *testing.T) {
	testenv.Need(t, "openssl")
	pem := filepath.Join(t.TempDir(), "client.pem")
	out, err := exec.Command("openssl", "req", "-x509", "-newkey", "ed25519", "-subj", "/CN=client",
		"-passout", "pass:right", "-keyout", "-").Output()
	if err == nil {
		err = os.WriteFile(pem, out, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	const service = "virtual_server 10.0.0.1 443 {\nreal_server 10.0.0.2 443 {\nSSL_GET {\nurl {\npath /\n}\n}\n}\n}\n"
	for _, c := range []struct{ password, rest string }{{"right", service}, {"wrong", service}, {"wrong", ""}} {
		password := c.password
		cfg, _ := config.Parse("k", config.Files{"k": "SSL {\ncertificate " + pem + "\nkey " + pem + "\npassword " +
			password + "\n}\n" + c.rest}, config.Options{})
		for name, found := range map[string]config.Diagnostics{"Parts": judge.Parts(cfg, "d1"),
			"All": judge.All(cfg, nil, "d1"), "Lacking": judge.Lacking(judge.ErrandsOf(cfg), nil, "d1")} {
			refused := slices.ContainsFunc(found, func(d config.Diagnostic) bool {
				return d.Code == probe.CodeBadSSLFile && d.Severity == config.Error && d.Line == 4
			})
			if refused != (password == "wrong" && c.rest != "") {
				t.Errorf("%s with the %s password: %v", name, password, found)
			}
		}
	}
}
