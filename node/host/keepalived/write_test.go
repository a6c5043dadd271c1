package keepalived

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/vrrp"
)

// TestCloseWrite: VyOS waits for IN_CLOSE_WRITE under the dump's own name.
func TestCloseWrite(t *testing.T) {
	dir := t.TempDir()
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	hosttest.Must(t, err)
	defer func() { _ = unix.Close(fd) }()
	_, err = unix.InotifyAddWatch(fd, dir, unix.IN_CLOSE_WRITE)
	hosttest.Must(t, err)
	for _, k := range []Dump{Data, Stats, JSON} {
		_, err := Snapshot{}.Write(k, dir)
		hosttest.Must(t, err)
		event := make([]byte, 4096)
		n, err := unix.Read(fd, event)
		hosttest.Must(t, err)
		if name := strings.TrimRight(string(event[unix.SizeofInotifyEvent:n]), "\x00"); name != k.String() {
			t.Errorf("IN_CLOSE_WRITE for %q, want %s", name, k)
		}
	}
}

func TestCleared(t *testing.T) {
	sent := func(n uint64) []node.Detail {
		return []node.Detail{{Config: &config.Instance{Name: "V"}, Counters: vrrp.Counters{AdvertsSent: n}}}
	}
	var c Cleared
	c.Clear(sent(10))
	for _, step := range [][2]uint64{{10, 0}, {13, 3}, {2, 2}, {12, 12}} { // at 2, the instance is a new one
		if got := c.Since(sent(step[0]))[0].Counters.AdvertsSent; got != step[1] {
			t.Errorf("at %d: %d, want %d", step[0], got, step[1])
		}
	}
}
