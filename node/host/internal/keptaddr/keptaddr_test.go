package keptaddr

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/harness/testenv/oldkernel"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/nft"
)

var vip = netip.MustParseAddr("10.9.0.100")

func run(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

func TestRuleEnclosesAddress(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Must(t, nft.ProbeSilence())
	hosttest.Must(t, Add(vip, time.Minute))
	if rule, address := nft.SilentFor(vip), List()[vip]; address == 0 || rule < address+outlasts {
		t.Errorf("the address lasts %v, and its rule %v", address, rule)
	}
	RemoveIdleRules()
	if nft.SilentFor(vip) == 0 {
		t.Error("the rule is gone before the address")
	}
	RemoveAll()
	if left := nft.SilencedVIPs(); len(left)+len(List()) > 0 {
		t.Errorf("rules for %v and addresses %v are left", left, List())
	}
}

// A real server's permanent address stays as it is, and gets no rule.
func TestPermanentAddress(t *testing.T) {
	testenv.Need(t, "nft")
	if !hosttest.InNetns(t) {
		return
	}
	run(t, "ip address add 10.9.0.100/32 dev lo")
	if Add(vip, time.Minute) == nil {
		t.Error("the address is kept")
	}
	if out := run(t, "nft list tables; ip address show dev lo"); strings.Contains(out, "kept") ||
		!strings.Contains(out, vip.String()) {
		t.Error(out)
	}
}

// Recent kernels refuse to rewrite a packet in a user namespace.
func TestUserNamespace(t *testing.T) {
	testenv.Need(t, "nft", "unshare")
	run(t, "unshare --user --map-root-user --net "+os.Args[0]+" -test.run TestRuleEnclosesAddress")
}

func TestOldKernels(t *testing.T) {
	for _, k := range []oldkernel.Kernel{oldkernel.Linux418, oldkernel.Backported} {
		k.Run(t, "TestRuleEnclosesAddress")
	}
}

// Without its rule, an address is not added, and one that is there is removed.
func TestWithoutNFTables(t *testing.T) {
	if oldkernel.Simulated() == "" {
		oldkernel.NoNFTables.Run(t, t.Name())
		return
	}
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Must(t, addAddress(vip, time.Minute))
	for range 2 {
		if err := Add(vip, time.Minute); !errors.Is(err, ErrNotSilent) || len(List()) > 0 {
			t.Errorf("%v, and lo has %v", err, List())
		}
	}
	if nft.ProbeSilence() == nil {
		t.Error("the probe succeeds")
	}
}
