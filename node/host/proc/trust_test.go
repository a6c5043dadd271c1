package proc

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

func TestTrusts(t *testing.T) {
	const host, nested = "0 0 4294967295", "0 1000 1"
	root := credentials{0, 0, true, host}
	for name, c := range map[string]struct {
		process credentials
		want    bool
	}{
		"root":                            {root, true},
		"root without capabilities":       {credentials{0, 0, false, host}, true},
		"a user":                          {credentials{1000, 1000, false, host}, false},
		"a user with CAP_NET_ADMIN":       {credentials{1000, 1000, true, host}, true},
		"a user in a user namespace":      {credentials{1000, 1000, true, nested}, false},
		"a user who has started a setuid": {credentials{1000, 0, true, host}, false},
	} {
		if got := root.trusts(c.process); got != c.want {
			t.Errorf("%s: trusted is %v", name, got)
		}
	}
}

func TestCredentialsOf(t *testing.T) {
	if own, ok := credentialsOf("self"); !ok || own.real != os.Getuid() || own.effective != os.Geteuid() {
		t.Errorf("got %+v, %v", own, ok)
	}
	if _, ok := credentialsOf("0"); ok {
		t.Error("process 0 has credentials")
	}
}

// A shell that calls itself keepalived, and has a child of that name, counts only if it is root's.
func TestKeepalivedOfAnotherUser(t *testing.T) {
	if testenv.NeedRoot(t); !hosttest.InNetns(t) { // where no other test looks for a keepalived
		return
	}
	const nobody = 65534
	for _, uid := range []uint32{0, nobody} {
		cmd := exec.Command("/bin/sh", "-c", "printf keepalived >/proc/self/comm; exec 3<&0; { echo; read -r _ <&3; } & wait")
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		in, err := cmd.StdinPipe()
		hosttest.Must(t, err)
		out, err := cmd.StdoutPipe()
		hosttest.Must(t, err)
		hosttest.Must(t, cmd.Start())
		_, err = bufio.NewReader(out).ReadString('\n')
		found := slices.ContainsFunc(Keepaliveds(0), func(k Keepalived) bool { return k.PID == cmd.Process.Pid })
		hosttest.Must(t, errors.Join(err, in.Close(), cmd.Wait()))
		if found != (uid == 0) {
			t.Errorf("that of uid %d is found: %v", uid, found)
		}
	}
}
