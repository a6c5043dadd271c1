package elector

import (
	"net/netip"
	"testing"
	"time"
)

// A flood from ever new addresses must not cost a pass over the table per packet, nor evict a live sender.
func TestRouterTableUnderFlood(t *testing.T) {
	const packets = 50 * maxRouters
	var table routerTable
	owner := sender{src: netip.MustParseAddr("192.0.2.1")}
	row, passes := table.row(0, owner), 0
	for n := range packets {
		now, before := time.Duration(n/3)*time.Microsecond, len(table.rows)
		row.last = now
		table.row(now, sender{src: netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)})})
		if len(table.rows) <= before {
			passes++
		}
		if len(table.rows) > maxRouters || len(table.rows) != len(table.bySender) {
			t.Fatalf("packet %d: %d rows, %d in the index", n, len(table.rows), len(table.bySender))
		}
	}
	if passes > packets/100 || table.row(time.Second, owner) != row {
		t.Errorf("%d evictions for %d packets; the owner's row was kept: %t", passes, packets, table.bySender[owner] == row)
	}
	if table.age(time.Second + routerAge); len(table.rows)+len(table.bySender) != 0 {
		t.Errorf("%d rows outlived routerAge", len(table.rows))
	}
}
