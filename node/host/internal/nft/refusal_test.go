package nft

import (
	"errors"
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFirstRefusal(t *testing.T) {
	var all error
	for _, errno := range []error{unix.EOPNOTSUPP, unix.ENOENT, unix.ENOENT} {
		all = errors.Join(all, fmt.Errorf("netlink receive: %w", errno))
	}
	if got := firstRefusal(fmt.Errorf("conn.Receive: %w", all)); got.Error() != "netlink receive: operation not supported" {
		t.Errorf("got %q", got)
	}
}
