package machine

import (
	"os/exec"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// As under systemd, the signal reaches the workers too. Otherwise they would stop cleanly, and a crash
// drill would show a graceful handover.
func TestKillReachesWorkers(t *testing.T) {
	testenv.NeedRoot(t)
	testenv.Need(t, "unshare")
	const script = `mount -t tmpfs tmpfs /run && mkfifo /run/ready || exit
		(sh -c 'echo >/run/ready; sleep 5 >/dev/null 2>&1; echo survived' & wait) &
		echo $! >/run/unit.pid
		read -r _ </run/ready
		sh systemctl.sh kill -s KILL unit`
	out, err := exec.Command("unshare", "-m", "sh", "-c", script).CombinedOutput()
	if err != nil || strings.Contains(string(out), "survived") {
		t.Errorf("%v: %s", err, out)
	}
}
