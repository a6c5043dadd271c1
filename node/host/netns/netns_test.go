package netns

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// TestNamespace: what is opened in another network namespace is of that one, and this process stays
// where it is.
func TestNamespace(t *testing.T) {
	testenv.NeedRoot(t)
	other := exec.Command("unshare", "-n", "sh", "-c",
		"ip link add q4711 type veth peer name q4712; echo ready; exec sleep 60")
	out, err := other.StdoutPipe()
	hosttest.Must(t, err)
	hosttest.Must(t, other.Start())
	t.Cleanup(func() { _ = other.Process.Kill(); _ = other.Wait() })
	_, err = out.Read(make([]byte, 8))
	hosttest.Must(t, err)
	path := t.TempDir() + "/none"
	if err := Do(path, func() error { t.Error("ran"); return nil }); err == nil {
		t.Error("a namespace that is not there was entered")
	}
	if err := EnterThread("no-such-namespace"); err == nil ||
		!strings.Contains(err.Error(), `"ip netns add no-such-namespace"`) {
		t.Errorf("%v", err)
	}
	there, err := Networks("/proc/" + fmt.Sprint(other.Process.Pid) + "/ns/net")
	hosttest.Must(t, err)
	here, err := Networks("")
	hosttest.Must(t, err)
	if _, ok := there["q4711"]; !ok {
		t.Errorf("there %v", there)
	}
	if _, ok := here["q4711"]; ok {
		t.Errorf("here %v", here)
	}
	failure := errors.New("failed there")
	if err := Do("/proc/"+fmt.Sprint(os.Getpid())+"/ns/net",
		func() error { return failure }); !errors.Is(err,
		failure) {
		t.Errorf("%v", err)
	}
}
