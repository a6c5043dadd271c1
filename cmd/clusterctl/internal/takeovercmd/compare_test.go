package takeovercmd

import (
	"net/netip"
	"strings"
	"testing"

	"quorate/api"
	"quorate/node"
)

// A backup that rejects the owner's adverts would become a second owner seconds after the take-over.
func TestBackupMustHearTheOwner(t *testing.T) {
	r := &router{name: "V", vrid: 51}
	pairs, h := []pair{{&instance{router: r, state: "BACKUP"}, r}}, &handover{}
	own := &api.NodeStatus{Instances: []node.InstanceStatus{{Name: "V", State: "BACKUP", VRID: 51,
		Rejected: map[string]uint64{"auth-type": 2}}}}
	if found := h.stateDifferences(pairs, own); !strings.Contains(abridged(found), "auth-type") {
		t.Errorf("without an accepted advert: %q", found)
	}
	own.Instances[0].Master = netip.MustParseAddr("192.0.2.1")
	if found := h.stateDifferences(pairs, own); found != nil {
		t.Errorf("with one: %q", found)
	}
}
