package statedir

import (
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
)

// In a container that may not change users, the worker stays root and the reason is given.
func TestOwnerWithoutCapabilities(t *testing.T) {
	testenv.NeedRoot(t)
	if scriptpolicy.InUserNamespace() {
		return // the worker never changes its user there
	}
	for _, capability := range []uint{unix.CAP_CHOWN, unix.CAP_SETUID, unix.CAP_SETGID} {
		done := make(chan struct{})
		go func() {
			defer close(done)
			runtime.LockOSThread() // never unlocked: the thread ends with its reduced capabilities
			header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
			var sets [2]unix.CapUserData
			err := unix.Capget(&header, &sets[0])
			if sets[0].Effective &^= 1 << capability; err == nil {
				err = unix.Capset(&header, &sets[0])
			}
			user, root := Owner("/", "/bin/true")
			if err != nil || user != nil || root == nil || !strings.Contains(root.Todo, "CAP_CHOWN") {
				t.Errorf("without capability %d: user %v, %+v, %v", capability, user, root, err)
			}
		}()
		<-done
	}
}
