package daemon

import (
	"net"
	"path/filepath"
	"testing"
	"time"
)

// On a loaded host, the cluster worker can need several seconds. A script runs clusterctl right after --upgrade.
func TestUpgradeAwaitsSlowControlSocket(t *testing.T) {
	t.Parallel()
	s := &settings{runDir: t.TempDir()}
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		s.awaitControlSocket()
	}()
	select {
	case <-returned:
		t.Fatal("the upgrade ends without a control socket")
	case <-time.After(4 * time.Second):
	}
	socket, err := net.Listen("unix", filepath.Join(s.runDir, "ctl.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = socket.Close() }()
	<-returned
}
