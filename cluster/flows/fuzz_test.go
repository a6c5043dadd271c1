package flows

import (
	"bytes"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/ipvs/connsync"
)

// FuzzApply: whatever a member puts into the log, the table stays one that others can take over.
func FuzzApply(f *testing.F) {
	c := conn(1, vip, 1)
	sip := c
	sip.Flags, sip.Client, sip.Options = connsync.Template, conn(0, vip, 1).Client,
		[]byte{2, 3, 'a', '@', 'b', 3, 3, 's', 'i', 'p'}
	var both []byte
	for _, c := range []connsync.Conn{c, sip} {
		both = connsync.AppendEntry(both, entry(f, c))
	}
	for _, e := range []encoder{
		claim{from: "d1", vips: []claimed{{vip, 1}, {vip6, 0}}},
		claim{from: "d1", release: true, vips: []claimed{{vip, 1}}},
		elapsed(time.Minute),
		&batch{from: "d2", parts: []part{{seq: 1, count: 2, entries: both, seen: []int64{1, notActive}}}},
		&batch{from: "d1", parts: []part{{vip: vip, epoch: 1, seq: 1, count: 2, entries: both}}},
		&batch{from: "d1", parts: []part{{seq: 1, count: 1, entries: entry(f, conn(1, vip6, 1))}}},
	} {
		f.Add(e.encode())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		table := owned(t, vip)
		for range 2 {
			if _, err := table.Apply(cluster.Entry{Data: data}); err != nil {
				return
			}
		}
		if _, err := table.Apply(cluster.Entry{Data: elapsed(10 * time.Second).encode()}); err != nil {
			t.Fatal(err)
		}
		b := table.Freeze()()
		later := NewTable(2)
		if err := later.Restore(b); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(later.Freeze()(), b) {
			t.Fatal("a table that was taken over differs")
		}
		for k, v := range later.VIPs() {
			if v != table.VIPs()[k] {
				t.Fatalf("%+v became %+v", table.VIPs()[k], v)
			}
		}
	})
}

// FuzzRestore: a snapshot is refused, or it is the table's own.
func FuzzRestore(f *testing.F) {
	table := owned(f, vip)
	for _, x := range load(f, vip, 20, 10) {
		apply(f, table, x)
	}
	f.Add(table.Freeze()())
	apply(f, table, (&batch{from: "d2",
		parts: []part{{seq: 1, count: 1, entries: entry(f, conn(1, vip6, 1)), seen: []int64{1}}}}).encode())
	f.Add(table.Freeze()())
	f.Fuzz(func(t *testing.T, b []byte) {
		table := NewTable(1)
		if table.Restore(b) != nil {
			return
		}
		if again := NewTable(2); again.Restore(table.Freeze()()) != nil {
			t.Fatal("a table that was taken over cannot be handed on")
		}
		apply(t, table, elapsed(time.Hour).encode())
	})
}

// FuzzRecall: a file of templates that is damaged is refused.
func FuzzRecall(f *testing.F) {
	table := owned(f, vip)
	c := conn(1, vip, 1)
	c.Flags = connsync.Template
	apply(f, table, (&batch{from: "d1",
		parts: []part{{vip: vip, epoch: 1, seq: 1, count: 1, entries: entry(f, c)}}}).encode())
	f.Add(table.Templates(time.Unix(1, 0)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if table := NewTable(1); table.Recall(b, time.Unix(2, 0)) == nil &&
			table.Len() > len(b)/connsync.Size4 {
			t.Fatalf("%d templates in %d bytes", table.Len(), len(b))
		}
	})
}
