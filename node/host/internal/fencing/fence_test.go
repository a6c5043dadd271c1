package fencing

import (
	"log/slog"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv"
	"quorate/node"
)

func TestFenceWithoutDescriptorsDoesNotBlameTheKernel(t *testing.T) {
	testenv.NeedRoot(t) // for others, the kernel refuses the socket before it looks for a descriptor
	var f *Fencer
	testenv.WithoutDescriptors(t, func() { f = New(Host{Log: slog.New(slog.DiscardHandler)}) })
	unfenced := node.Condition{Kind: node.EventVRRPNoLease, Case: node.CaseUnfenced, Todo: "modprobe"}
	c := f.Explain([]node.Condition{unfenced})[0]
	if !strings.Contains(c.Todo, "limit of 0 open files") || !strings.Contains(c.Text, "too many open") {
		t.Errorf("without descriptors: %+v", c)
	}
	f.fail(unix.EPROTONOSUPPORT)
	if c = f.Explain([]node.Condition{unfenced})[0]; c != unfenced {
		t.Errorf("without nftables: %+v", c)
	}
}
