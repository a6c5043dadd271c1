package locator

import (
	"maps"
	"testing"

	"quorate/node/host/generations"
)

// testdata has version 1 of what a director stores about addresses and clones. Every later release must read it.
func TestStoredFiles(t *testing.T) {
	want := map[uint64]move{
		2807480885797221814: {From: "192.0.2.1:8377", To: "192.0.2.21:8377", Confirmed: true},
		801763204523012559:  {From: "192.0.2.2:8377", To: "192.0.2.22:8377"},
	}
	if got, err := readMoves("testdata"); err != nil || !maps.Equal(got, want) {
		t.Errorf("moves: %v, %v", got, err)
	}
	local, err := (&generations.Dir{Path: "testdata"}).LocalOverrides()
	if orders := local.VIPOrders(nil); err != nil || len(orders) != 1 || !orders[0].Barred {
		t.Errorf("a clone's overrides: %+v, %v", orders, err)
	}
}
