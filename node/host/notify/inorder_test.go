package notify

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// With notify_in_order no script overtakes a slow one, whether this worker or its predecessor started it.
func TestNotifyInOrder(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		dir := t.TempDir()
		notes, err := os.MkdirTemp("", "notes") // the last note may be written during cleanup
		hosttest.Must(t, err)
		t.Cleanup(func() { _ = os.RemoveAll(notes) })
		start := func() *Scripts {
			s := NewScripts(new(hosttest.LogBuffer).Logger(), func(node.ScriptResult) {})
			t.Cleanup(s.Close)
			s.pacing.order, s.pacing.headStart = 0, 0
			s.SetInOrder(true)
			s.NoteIn(t.Context(), UnfinishedPath(notes), func(error) {})
			return s
		}
		s := start()
		file, release := filepath.Join(dir, "log"), filepath.Join(dir, "release")
		s.Notify(notifyTo("VI_1", "BACKUP", until(release)+"; echo rebuilt >>"+file))
		hosttest.Eventually(t, 20*time.Second, func() bool { return len(readUnfinished(UnfinishedPath(notes)).Running) == 1 },
			func() string { return "the script was not noted" })
		if restart {
			s = start()
		}
		master := notifyTo("VI_1", "MASTER", "sleep 0.1; echo promoted >>"+file)
		master.Commands = append(master.Commands, node.NotifyCommand{Command: sh("echo generic >>" + file)})
		s.Notify(master)
		s.Notify(notifyTo("VI_2", "MASTER", "sleep 0.3; echo other >>"+file))
		awaitWords(t, file, "other")
		hosttest.Must(t, os.WriteFile(release, nil, 0o600))
		awaitWords(t, file, "other", "rebuilt", "promoted", "generic")
		if got := strings.Join(strings.Fields(hosttest.ReadAll(file)), " "); got != "other rebuilt promoted generic" {
			t.Errorf("restart %v: %s", restart, got)
		}
	}
}

// Shutdown does not wait for the order. It runs notify_stop, but no script that would overtake.
func TestNotifyInOrderAtShutdown(t *testing.T) {
	s, _, _ := newTestScripts(t)
	s.pacing.order = 0
	s.SetInOrder(true)
	dir := t.TempDir()
	file := filepath.Join(dir, "log")
	s.Notify(notifyTo("VI_1", "BACKUP", "echo rebuilding >>"+file+"; "+until(filepath.Join(dir, "never"))))
	awaitWords(t, file, "rebuilding")
	s.Notify(notifyTo("VI_1", "MASTER", "echo promoted >>"+file))
	s.Notify(notifyTo("VI_1", "STOP", "trap '' TERM; echo stopped >>"+file))
	poll.Returns(t, "Close", s.Close)
	awaitWords(t, file, "rebuilding", "stopped")
}
