package examine

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorate/node/doctor"
	"quorate/node/host/hosttest"
)

// TestNoFreeDescriptors: doctor must not take EMFILE for a kernel without nftables.
func TestNoFreeDescriptors(t *testing.T) {
	if !hosttest.InNetns(t) { // also a process of its own, whose limit affects no other test
		return
	}
	file, err := os.Open(os.DevNull) // starts the runtime's poller, which needs descriptors
	hosttest.Must(t, err)
	hosttest.Must(t, file.Close())
	var limit unix.Rlimit
	hosttest.Must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &limit))
	hosttest.Must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}))
	var f doctor.Facts
	firewalls(t.Context(), &f)
	hosttest.Must(t, unix.Setrlimit(unix.RLIMIT_NOFILE, &limit))
	if f.NFTables != "" || len(f.Unseen) != 1 || !strings.Contains(f.Unseen[0], "LimitNOFILE") {
		t.Errorf("got the nftables error %q, and not checked %q", f.NFTables, f.Unseen)
	}
}
