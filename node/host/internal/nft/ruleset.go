package nft

import (
	"encoding/binary"
	"sync"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
)

// ruleset tells whether any program has changed nftables. It keeps its socket open, because a new one costs
// many times more than the request.
type ruleset struct {
	mu sync.Mutex
	fd int // -1: not open
}

func (r *ruleset) open() {
	r.fd, _ = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
}

func (r *ruleset) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fd >= 0 {
		_ = unix.Close(r.fd)
	}
	r.fd = -1
}

// generation returns a number that every nftables transaction changes, or 0 if it is unknown. The kernel
// replies during the send call and does not wait for transactions. It would wait for the module nf_tables to
// load, so generation must be called only after a successful transaction.
func (r *ruleset) generation() uint32 {
	const (
		header = unix.SizeofNlMsghdr + 4 // with struct nfgenmsg
		kind   = unix.NFNL_SUBSYS_NFTABLES << 8
	)
	r.mu.Lock()
	defer r.mu.Unlock()
	var b [256]byte
	host := binary.NativeEndian
	host.PutUint32(b[0:], header)
	host.PutUint16(b[4:], kind|unix.NFT_MSG_GETGEN)
	host.PutUint16(b[6:], unix.NLM_F_REQUEST)
	if _, err := nowait.Send(r.fd, b[:header]); err != nil {
		return 0
	}
	n, _ := nowait.Receive(r.fd, b[:], 0)
	first := b[header:] // the first attribute: length, type and value
	if n < header+8 || host.Uint16(b[4:]) != kind|unix.NFT_MSG_NEWGEN || host.Uint16(first[2:]) != unix.NFTA_GEN_ID {
		return 0
	}
	return binary.BigEndian.Uint32(first[4:])
}
