package daemon

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/statedir"
	"quorate/node/host/supervisor"
)

// The parent opens the control socket for each process of the cluster worker, and gives it to the
// group of the policy, whenever that is written. Where the worker has to be root it says why.
func TestClusterWorkerIsGranted(t *testing.T) {
	testenv.NeedRoot(t)
	dir := t.TempDir()
	c := clusterWorker{stateDir: dir, runDir: dir, program: "/bin/true", policy: statedir.Policy(dir),
		log: slog.New(slog.DiscardHandler)}
	user, root := statedir.Owner(dir, "/bin/true")
	g, err := c.grant()
	if err != nil || g.Socket == nil || (g.User == nil) != (user == nil) ||
		(g.AsRoot == "") != (root == nil) {
		t.Fatalf("%+v, %v, want user %v, %v", g, err, user, root)
	}
	path := filepath.Join(dir, "ctl.sock")
	if conn, err := net.Dial("unix", path); err == nil {
		_ = conn.Close()
		t.Error("somebody listens before the worker does")
	}
	l, err := supervisor.Listen(g.Socket)
	if err != nil {
		t.Fatal(err)
	}
	if conn, err := net.Dial("unix", path); err != nil {
		t.Error(err)
	} else {
		_ = conn.Close()
	}
	group := func() uint32 {
		var st syscall.Stat_t
		if err := syscall.Stat(path, &st); err != nil {
			t.Fatal(err)
		}
		return st.Gid
	}
	if is := group(); is != 0 {
		t.Errorf("without a policy the socket is group %d's", is)
	}
	go c.keep(t.Context())
	if err := os.WriteFile(filepath.Join(dir, "policy"), []byte("socket daemon viewer\n"),
		0o644); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(20 * time.Second); group() != 1; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the socket is group %d's", group())
		}
	}
	_ = l.Close()
	if conn, err := net.Dial("unix", path); err == nil {
		_ = conn.Close()
		t.Error("who has died still listens")
	}
	if g, err = c.grant(); err != nil || group() != 1 {
		t.Errorf("the socket of the next process is group %d's, %v", group(), err)
	}
	_ = g.Socket.Close()
}
