package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node"
)

var start = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

// transition is an instance's change of state, n seconds after start.
func transition(instance string, n int) node.Entry {
	return node.Entry{Time: start.Add(time.Duration(n) * time.Second), Node: "d1", Instance: instance,
		Event: "vrrp.master", From: "BACKUP", To: "MASTER"}
}

// flap fills a journal with what a flapping check, script and instance report.
func flap(j *Journal) {
	for i := range 3 * maxEntries {
		at := start.Add(time.Duration(i) * time.Second)
		j.Add(node.Entry{Time: at, Instance: "tcp 10.0.0.1:80", Event: "check.down", Detail: fmt.Sprint(i)})
		j.Add(node.Entry{Time: at, Instance: "load", Event: "script.down"})
		j.Add(transition("VI_flaps", i))
	}
}

// last is the last transition of an instance.
func last(j *Journal, instance string) (found *node.Entry) {
	for _, e := range j.List(time.Time{}) {
		if e.Instance == instance {
			found = &e
		}
	}
	return found
}

// However much a check, a script and an instance flap, another instance's last transition stays,
// and the journal stays small.
func TestJournalKeepsTransitions(t *testing.T) {
	j := New("d1", time.Now)
	j.Add(transition("VI_1", 0))
	flap(j)
	if last(j, "VI_1") == nil {
		t.Error("the last transition of VI_1 was pushed out")
	}
	if n := len(j.List(time.Time{})); n != 2*maxEntries {
		t.Errorf("%d entries, want %d", n, 2*maxEntries)
	}
	if e := last(j, "tcp 10.0.0.1:80"); e.Detail != fmt.Sprint(3*maxEntries-1) {
		t.Errorf("the last noise is %+v", e)
	}
	if late := j.List(start.Add((3*maxEntries - 1) * time.Second)); len(late) != 3 {
		t.Errorf("since the last second: %d entries", len(late))
	}
	j.Add(node.Entry{Event: "host.error", Detail: strings.Repeat("é", maxText)})
	if e := j.List(time.Time{})[0]; len(e.Detail) > maxText+10 {
		t.Errorf("an entry of %d bytes", len(e.Detail))
	}
}

// What was written is there after a restart, whatever a crash left of the last line.
func TestJournalSurvives(t *testing.T) {
	dir := t.TempDir()
	reopen := func() (*Journal, error) { j := New("d1", time.Now); return j, j.Open(dir) }
	j, err := reopen()
	if err != nil {
		t.Fatal(err)
	}
	save := func(j *Journal) {
		t.Helper()
		if err := j.save(); err != nil {
			t.Fatal(err)
		}
	}
	j.Add(transition("VI_1", 0))
	save(j)
	j.Add(transition("VI_2", 1))
	save(j)
	path := filepath.Join(dir, "transitions.journal")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for cut := range len(whole) {
		if err := os.WriteFile(path, whole[:cut], 0o600); err != nil {
			t.Fatal(err)
		}
		j, err := reopen()
		want := strings.Count(string(whole[:cut]), "\n")
		if got := len(j.List(time.Time{})); got != want || (err != nil) != (cut > 0 && whole[cut-1] != '\n') {
			t.Fatalf("cut at %d: %d entries, want %d, error %v", cut, got, want, err)
		}
		j.Add(transition("VI_3", 2))
		save(j)
		if j, err = reopen(); err != nil || last(j, "VI_3") == nil || len(j.List(time.Time{})) != want+1 {
			t.Fatalf("cut at %d, written after: %v, %+v", cut, err, j.List(time.Time{}))
		}
	}
	// The file does not grow with what comes.
	j, _ = reopen()
	for range 4 {
		flap(j)
		save(j)
	}
	if st, err := os.Stat(path); err != nil || st.Size() > 4*maxEntries*200 {
		t.Errorf("%v bytes, %v", st.Size(), err)
	}
	if j, err = reopen(); err != nil || last(j, "VI_1") == nil {
		t.Errorf("after much noise: %v", err)
	}
}

// A full disk costs nothing but the time until there is room again.
func TestJournalOnAFullDisk(t *testing.T) {
	testenv.NeedRoot(t)
	dir := t.TempDir()
	if err := syscall.Mount("journal", dir, "tmpfs", 0, "size=16k"); err != nil {
		testenv.Missing(t, "needs to mount a tmpfs: "+err.Error())
	}
	defer func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) }()
	j := New("d1", time.Now)
	if err := j.Open(dir); err != nil {
		t.Fatal(err)
	}
	j.Add(transition("VI_1", 0))
	if err := j.save(); err != nil {
		t.Fatal(err)
	}
	ballast := filepath.Join(dir, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 64<<10), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	for i := range 60 {
		j.Add(transition("VI_2", i))
	}
	if err := j.save(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("a full disk: %v", err)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	if err := j.save(); err != nil {
		t.Fatal(err)
	}
	again := New("d1", time.Now)
	if err := again.Open(dir); err != nil || len(again.List(time.Time{})) != 61 {
		t.Errorf("%v, %d entries", err, len(again.List(time.Time{})))
	}
}

// Who asks for very much pushes out his own changes, not those of others.
func TestAuditFlood(t *testing.T) {
	j := New("d1", time.Now)
	at := time.Now()
	j.Add(node.Entry{Time: at, Event: node.EventAuditChange, Instance: "root@d1",
		To: "user add mallory as viewer"})
	for k := range 3 * maxEntries {
		j.Add(node.Entry{Time: at, Event: node.EventAuditChange, Instance: "user mallory@d1",
			To: fmt.Sprint("push ", k)})
		j.Add(node.Entry{Time: at, Event: node.EventVRRPMaster, Instance: fmt.Sprint("VI_", k%7),
			From: "BACKUP"})
	}
	got := j.Audit(time.Time{})
	if len(got) != maxEntries || got[0].Instance != "root@d1" {
		t.Errorf("%d entries, the first is %+v", len(got), got[0])
	}
}
