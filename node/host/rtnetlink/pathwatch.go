package rtnetlink

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"quorate/internal/base/pulse"
)

// PathsChanged says that some route or rule of the host disappeared, whoever's it was.
type PathsChanged struct{}

// PathWatch listens for routes and rules that disappear.
type PathWatch struct{ out func(any) }

// pathPause is the least time between two reports: a router's table may change all the time.
const pathPause = 100 * time.Millisecond

// NewPathWatch watches nothing until it runs.
func NewPathWatch(out func(any)) *PathWatch { return &PathWatch{out} }

// Run works until ctx ends. What cannot be subscribed to is found out by link changes only.
func (p *PathWatch) Run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := p.session(ctx); err != nil {
			pulse.Sleep(ctx, linkRetry)
		}
		p.out(PathsChanged{}) // something may have been missed
	}
}

func (p *PathWatch) session(ctx context.Context) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK,
		unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("netlink: %w", err)
	}
	f := os.NewFile(uintptr(fd), "paths")
	defer func() { _ = f.Close() }()
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	for _, g := range []int{unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV4_RULE,
		unix.RTNLGRP_IPV6_RULE} {
		if err := unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, g); err != nil {
			return err
		}
	}
	stop := context.AfterFunc(ctx, func() { _ = f.Close() })
	defer stop()
	buf := make([]byte, 64<<10)
	for {
		n, err := f.Read(buf)
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // ENOBUFS: notifications were lost
			return err
		}
		if err != nil || deletes(buf[:n]) {
			p.out(PathsChanged{})
			pulse.Sleep(ctx, pathPause)
		}
	}
}

// deletes says whether a packet tells of a deletion. One that cannot be read may.
func deletes(b []byte) bool {
	msgs, err := syscall.ParseNetlinkMessage(b)
	return err != nil || slices.ContainsFunc(msgs, func(m syscall.NetlinkMessage) bool {
		return m.Header.Type == unix.RTM_DELROUTE || m.Header.Type == unix.RTM_DELRULE
	})
}
