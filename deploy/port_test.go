package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"quorate/agent/identity"
	"quorate/sim/wire"
)

// One port everywhere: what init and join take when none is given is what the manual shows and the
// simulator uses.
func TestOnePort(t *testing.T) {
	if got := fmt.Sprint(wire.PortRaft); got != identity.DefaultPort {
		t.Errorf("the simulated store listens on %s, the real one on %s", got, identity.DefaultPort)
	}
	files, err := filepath.Glob("../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	address := regexp.MustCompile(`(?:--address |leader +|follower +|TCP port,? )(?:[\d.]+:)?(\d{4,5})\b`)
	found := 0
	for _, f := range append(files, "../README.md") {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range address.FindAllStringSubmatch(string(text), -1) {
			if found++; m[1] != identity.DefaultPort {
				t.Errorf("%s: %q, the default port is %s", filepath.Base(f), m[0], identity.DefaultPort)
			}
		}
	}
	if found < 4 {
		t.Errorf("only %d ports found in the manual", found)
	}
}
