package oldkernel

import (
	"encoding/binary"
	"iter"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

const nfgenmsg = 4 // the size of the header before the attributes

// reject changes an nftables transaction in place so that a current kernel refuses it if the
// old one would, and reports whether it did. The conditions are those of nft_dynset_init and
// nft_lookup_init in the old kernel. Only sets that the transaction declares are known.
func (k Kernel) reject(batch []byte) (changed bool) {
	const (
		newSet  = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWSET
		newRule = unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWRULE
	)
	messages, err := syscall.ParseNetlinkMessage(batch)
	if err != nil || len(messages) == 0 {
		return false
	}
	// A transaction is told from a message of another netlink family by its last message.
	transaction := len(messages) > 2 && messages[0].Header.Type == unix.NFNL_MSG_BATCH_BEGIN &&
		messages[len(messages)-1].Header.Type == unix.NFNL_MSG_BATCH_END
	switch { // without nftables, address subsystem 0, which no kernel has
	case k == NoNFTables && transaction:
		clear(messages[0].Data[2:nfgenmsg])
		return true
	case k == NoNFTables && messages[0].Header.Type>>8 == unix.NFNL_SUBSYS_NFTABLES:
		binary.NativeEndian.PutUint16(batch[4:], unix.NLMSG_MIN_TYPE+2)
		return true
	case !transaction:
		return false
	}
	setFlags := map[string][]byte{} // by name; the rules of a table follow its sets
	for _, m := range messages {
		switch m.Header.Type {
		case newSet:
			set := m.Data[nfgenmsg:]
			setFlags[string(attribute(set, unix.NFTA_SET_NAME))] = attribute(set, unix.NFTA_SET_FLAGS)
		case newRule:
			for _, e := range attributes(attribute(m.Data[nfgenmsg:], unix.NFTA_RULE_EXPRESSIONS)) {
				changed = k.rejectExpression(e, setFlags) || changed
			}
		}
	}
	return changed
}

func (k Kernel) rejectExpression(e []byte, setFlags map[string][]byte) bool {
	const unknownOperation = 0x7f
	data := attribute(e, unix.NFTA_EXPR_DATA)
	switch string(attribute(e, unix.NFTA_EXPR_NAME)) {
	case "dynset\x00":
		op, flags := attribute(data, unix.NFTA_DYNSET_OP), setFlags[string(attribute(data, unix.NFTA_DYNSET_SET_NAME))]
		if number(op) > unix.NFT_DYNSET_OP_UPDATE ||
			number(op) == unix.NFT_DYNSET_OP_UPDATE && number(flags)&unix.NFT_SET_TIMEOUT == 0 {
			binary.BigEndian.PutUint32(op, unknownOperation)
			return true
		}
	case "fib\x00":
		if _, err := os.Stat(os.Getenv(FibEnv)); k == NoFib && err != nil {
			copy(attribute(e, unix.NFTA_EXPR_NAME), "---") // unknown to every kernel: ENOENT
			return true
		}
	case "lookup\x00":
		flags := setFlags[string(attribute(data, unix.NFTA_LOOKUP_SET))]
		if k != Backported && number(flags)&unix.NFT_SET_EVAL != 0 {
			binary.BigEndian.PutUint32(flags, number(flags)|unix.NFT_SET_OBJECT) // no kernel supports both
			return true
		}
	}
	return false
}

// attributes iterates over netlink attributes without copying their values.
func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for len(b) >= unix.NLA_HDRLEN {
			size, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])
			if size < unix.NLA_HDRLEN || size > len(b) || !yield(kind&^unix.NLA_F_NESTED, b[unix.NLA_HDRLEN:size]) {
				return
			}
			b = b[min(len(b), (size+3)&^3):]
		}
	}
}

func attribute(b []byte, kind uint16) []byte {
	for k, value := range attributes(b) {
		if k == kind {
			return value
		}
	}
	return nil
}

// number decodes a 32-bit attribute. A missing one is 0.
func number(b []byte) uint32 {
	if len(b) != 4 {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}
