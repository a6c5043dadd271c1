package api_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// hostCode matches the packages that a client must not link: kernel interfaces, drivers and stores.
var hostCode = regexp.MustCompile(`netlink|nftables|netns|^github.com/(mdlayher|moby)/|^go\.etcd\.io/|` +
	`^quorate/(node/host|agent|cmd|sim|internal/program/daemon|ipvs/kernel|checker/probe|cluster/(raft|etcd)store)(/|$)`)

func TestClientImportsNoHostCode(t *testing.T) {
	cmd := exec.Command("go", "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "quorate/api/...")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || !strings.Contains(string(out), "\nquorate/api/remote ") {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	for line := range strings.Lines(string(out)) {
		pkg, imports, _ := strings.Cut(line, " ")
		for imported := range strings.FieldsSeq(imports) {
			if hostCode.MatchString(imported) && !hostCode.MatchString(pkg) {
				t.Errorf("%s imports %s", pkg, imported)
			}
		}
	}
}
