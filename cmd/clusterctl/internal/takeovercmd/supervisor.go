package takeovercmd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/base/pulse"
	"quorate/node/host/proc"
)

// A keepalived that is started again after the takeover removes the VIPs and competes with clusterd. Only
// keepalived.service can be turned off here.

// supervisors are the process names of programs that restart their children.
var supervisors = []string{"runsv", "s6-supervise", "supervise", "supervisord", "supervise-daemo", "monit", "daemon"}

// watchRestart is how long an unknown parent gets to start keepalived again.
const watchRestart = 3 * time.Second

// ContainerRoot returns the directory under which the files of a keepalived in a container are found, or "".
func ContainerRoot(k proc.Keepalived) string {
	theirs, err := os.Stat(k.Root() + "/")
	if ours, _ := os.Stat("/"); err != nil || os.SameFile(theirs, ours) {
		return ""
	}
	return k.Root()
}

func parentOf(pid int) (parent int, name string) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "\nPPid:")
	value, _, _ := strings.Cut(rest, "\n")
	parent, _ = strconv.Atoi(strings.TrimSpace(value))
	comm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", parent))
	return parent, strings.TrimSpace(string(comm))
}

// refuseSupervised fails if something other than keepalived.service is known to start a keepalived.
func refuseSupervised(ctx context.Context, k proc.Keepalived) error {
	refuse := func(where, remedy string) error {
		return api.Errorf(api.CodeConflict, "keepalived (pid %d) keeps running: it runs %s, which may start it again",
			k.PID, where).WithHint("without stopping keepalived, %s. Then run: clusterctl take-over --pid %d", remedy, k.PID)
	}
	parent, name := parentOf(k.PID)
	switch service := unitOf(k.PID); {
	case ContainerRoot(k) != "":
		return refuse("in a container", "turn off the container's restart and its start at boot, as with "+
			"docker update --restart=no NAME")
	case slices.Contains(supervisors, name):
		return refuse(fmt.Sprintf("under %s (pid %d)", name, parent), "turn off its restart and its start at boot there")
	case service != "" && service != unit:
		main, _ := exec.CommandContext(ctx, "systemctl", "show", "--value", "-p", "MainPID", service).Output()
		if strings.TrimSpace(string(main)) == strconv.Itoa(k.PID) {
			return refuse("as "+service, "disable that unit, and set Restart=no in it")
		}
	}
	return nil
}

// awaitRestart fails if a killed keepalived comes back. parent and name are those of its former parent.
func (h *handover) awaitRestart(ctx context.Context, parent int, name string) error {
	for began := time.Now(); time.Since(began) < watchRestart && pulse.Sleep(ctx, 100*time.Millisecond); {
		for _, k := range proc.Keepaliveds(h.clusterd()) {
			if k.File == h.keepalived.File && !slices.Contains(h.others, k.PID) {
				return api.Errorf(api.CodeConflict, "keepalived was started again (pid %d), and runs beside clusterd",
					k.PID).WithHint("it was a child of %s (pid %d). Turn off the restart there without stopping "+
					"keepalived, then repeat the command", name, parent)
			}
		}
		if !alive(parent) && !h.insisted {
			break
		}
	}
	return nil
}
