package agent

import (
	"fmt"
	"testing"
	"time"

	"quorate/agent/journal"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// What the workers have said before the end is in the file, even if it was not read by then.
func TestJournalHasTheLastWords(t *testing.T) {
	_, ms := testCluster(t, 1)
	m := ms[0]
	const n = 50
	for k := range n {
		e := node.Entry{Time: time.Now(), Instance: "VI_1", Event: node.EventVRRPMaster,
			Detail: fmt.Sprint(k)}
		m.vrrp.out <- supervisor.Message{Kind: supervisor.KindEntry, Entry: &e}
	}
	m.stop()
	j := journal.New("d1", time.Now)
	if err := j.Open(m.dir); err != nil {
		t.Fatal(err)
	}
	got := 0
	for _, e := range j.List(time.Time{}) {
		if e.Instance == "VI_1" {
			got++
		}
	}
	if got != n {
		t.Errorf("%d of %d entries", got, n)
	}
}
