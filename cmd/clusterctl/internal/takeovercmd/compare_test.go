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
	theirs := []instance{{name: "V", state: "BACKUP", vrid: 51}}
	own := &api.NodeStatus{Instances: []node.InstanceStatus{{Name: "V", State: "BACKUP", VRID: 51,
		Rejected: map[string]uint64{"auth-type": 2}}}}
	if err := differences(theirs, nil, own); err == nil || !strings.Contains(err.Error(), "auth-type") {
		t.Errorf("without an accepted advert: %v", err)
	}
	own.Instances[0].Master = netip.MustParseAddr("192.0.2.1")
	if err := differences(theirs, nil, own); err != nil {
		t.Errorf("with one: %v", err)
	}
}
