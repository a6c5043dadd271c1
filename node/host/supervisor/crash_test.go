package supervisor

import (
	"encoding/json"
	"log/slog"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/node"
)

// Workers that die before they have sent anything still leave their crash loop in the journal.
func TestWatchdogJournalsCrashLoop(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	ours := os.NewFile(uintptr(pair[0]), "vrrp")
	defer ours.Close()
	defer unix.Close(pair[1])
	w := &watchdog{WatchConfig: WatchConfig{Logger: slog.New(slog.DiscardHandler)}}
	c := &child{Worker: Worker{Name: "vrrp"}, conns: []inherited{{"cluster", ours}}}
	for c.crashes = 1; c.crashes <= loopAfter; c.crashes++ {
		c.died = "killed"
		w.crashed(c)
	}
	packet := make([]byte, MaxMessage)
	n, _, err := unix.Recvfrom(pair[1], packet, unix.MSG_DONTWAIT)
	if err != nil {
		t.Fatal(err)
	}
	var m Message
	if err := json.Unmarshal(packet[:n], &m); err != nil || m.Entry == nil || m.Entry.Event != node.EventWorkerDied ||
		m.Entry.Facts.Count != loopAfter {
		t.Errorf("got %s: %v", packet[:n], err)
	}
	if c.died != "" {
		t.Error("the successor would repeat the entry")
	}
}
