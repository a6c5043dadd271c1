package supervisor

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"quorate/cluster/flows"
)

// Connections are sent raw only to a worker that has said that it accepts that, and arrive the same either way.
func TestRawEntries(t *testing.T) {
	entries := []byte("\x00\"}\xff\x00")
	for _, f := range []Flows{{Heard: &flows.Heard{Entries: entries, Count: 1}, Seq: 4},
		{Inject: &flows.Inject{Entries: entries, Count: 1, Seq: 5}}} {
		var ours, theirs Conn
		m := Message{Kind: KindFlows, Flows: &f}
		send := func(from, to *Conn, wantRaw bool) {
			t.Helper()
			b, err := from.encode(new([]byte), m)
			got, ok := to.decode(b)
			if err != nil || !ok || !reflect.DeepEqual(got, m) || json.Valid(b) == wantRaw || bytes.HasSuffix(b, entries) != wantRaw {
				t.Errorf("sent %q, want raw %v; received %+v, %v", b, wantRaw, got, err)
			}
		}
		send(&ours, &theirs, false)
		send(&theirs, &ours, true)
		send(&ours, &theirs, true)
		ours.decode([]byte(`{"kind":"hello"}`)) // the other worker may now be of an earlier release
		send(&ours, &theirs, false)
	}
}
