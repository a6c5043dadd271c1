package real

import (
	"os"
	"testing"
)

// A host is not silent while its answers wait for a switch that the machine has not scheduled.
func TestUnreadAnswersAreNotMissed(t *testing.T) {
	toSwitch, fromHost, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = toSwitch.Close(), fromHost.Close() }()
	w, p, a := &watcher{missed: map[asked]int{}}, &port{tap: toSwitch}, asked{}
	silent := func() bool {
		for range probeMissed {
			w.count(a, p)
		}
		return w.missed[a] >= probeMissed
	}
	if _, err := fromHost.WriteString("x"); err != nil {
		t.Fatal(err)
	}
	if silent() {
		t.Error("the host counts as silent although a frame of it is unread")
	}
	if _, err := toSwitch.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if !silent() {
		t.Error("the host does not count as silent although it has sent nothing")
	}
}
