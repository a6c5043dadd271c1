package netnstests

import (
	"encoding/json"
	"errors"
	"math"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// ecmpDemo prepares "clusterctl demo --ecmp".
func ecmpDemo(t *testing.T, args ...string) *exec.Cmd {
	t.Parallel()
	needLab(t)
	testenv.NeedUML(t)
	testenv.Need(t, "bird")
	occupy(t, foreignGuest, estimate(t))
	cmd := exec.CommandContext(t.Context(), program(t, "clusterctl"), append([]string{"demo", "--ecmp"}, args...)...)
	cmd.Stderr = t.Output()
	return cmd
}

func TestECMPDemo(t *testing.T) {
	out, err := ecmpDemo(t, "-o", "json", "--keep", t.TempDir()).Output()
	t.Logf("%s", out)
	var got struct {
		OK        bool
		Survived  int
		Directors []struct{ Before, After struct{ Percent float64 } }
	}
	if err := errors.Join(err, json.Unmarshal(out, &got)); err != nil {
		t.Fatal(err)
	}
	if !got.OK || got.Survived != 1000 || len(got.Directors) != 3 {
		t.Fatal("want 3 directors and 1000 surviving connections")
	}
	for i, after := range []float64{0, 50, 50} {
		if d := got.Directors[i]; math.Abs(d.Before.Percent-33) > 10 || math.Abs(d.After.Percent-after) > 10 {
			t.Errorf("d%d: shares %v, want about 33 and %v", i+1, d, after)
		}
	}
}

// The shell works in a guest, and ends with its input and the status of the last command.
func TestECMPShell(t *testing.T) {
	cmd := ecmpDemo(t, "--shell", "--level", "uml")
	cmd.Stdin = strings.NewReader(`
clusterctl init --name d1 --address 192.168.2.210
systemctl start clusterd
clusterctl push ecmp.conf
for i in $(seq 60); do router ip route | grep 198.51.100.10 && break; sleep 0.5; done
client curl -sm 10 198.51.100.10
(exit 3)`)
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != 3 || !regexp.MustCompile(`via 192.168.2.210 .*\nrs\d\n`).Match(out) {
		t.Errorf("%v\n%s", err, out)
	}
}
