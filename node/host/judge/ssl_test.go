package judge_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/testenv"
	"quorate/node/host/judge"
)

// A wrong password is an error for clusterctl check, for clusterd -t and for a push.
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
	for _, password := range []string{"right", "wrong"} {
		cfg, _ := config.Parse("k", config.Files{"k": "SSL {\ncertificate " + pem + "\nkey " + pem + "\npassword " +
			password + "\n}\n"}, config.Options{})
		for name, found := range map[string]config.Diagnostics{"Parts": judge.Parts(cfg, "d1"),
			"All": judge.All(cfg, nil, "d1"), "Lacking": judge.Lacking(judge.ErrandsOf(cfg), nil, "d1")} {
			refused := slices.ContainsFunc(found, func(d config.Diagnostic) bool {
				return d.Code == probe.CodeBadSSLFile && d.Severity == config.Error && d.Line == 4
			})
			if refused != (password == "wrong") {
				t.Errorf("%s with the %s password: %v", name, password, found)
			}
		}
	}
}
