package fencing

import (
	"bytes"
	"encoding/binary"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The options and layouts of ipt_getinfo and ipt_get_entries, which are the same for IPv6.
const (
	getInfo, infoSize, offInfoRules            = 64, 84, 80
	getEntries, entriesHeader, offEntriesRules = 65, 40, 32

	maxLegacyRules = 1 << 20 // bytes; a larger table is not read
)

// hasLegacyNAT reports whether iptables-legacy may translate packets. The table alone is no evidence, because firewalld
// and "iptables -t nat -L" create it.
func hasLegacyNAT(name string, family, level int) bool {
	tables, _ := os.ReadFile("/proc/thread-self/net/" + name + "_tables_names") // missing without iptables-legacy
	if !slices.Contains(strings.Fields(string(tables)), "nat") {
		return false
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return true
	}
	defer func() { _ = unix.Close(fd) }()
	get := func(option uintptr, b []byte) bool {
		size := uint32(len(b))
		copy(b, "nat")
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), option,
			uintptr(unsafe.Pointer(&b[0])), uintptr(unsafe.Pointer(&size)), 0)
		return errno == 0
	}
	info := make([]byte, infoSize)
	if !get(getInfo, info) {
		return true
	}
	size := binary.NativeEndian.Uint32(info[offInfoRules:])
	if size > maxLegacyRules {
		return true
	}
	rules := make([]byte, entriesHeader+size)
	binary.NativeEndian.PutUint32(rules[offEntriesRules:], size)
	hasTarget := func(target string) bool { return bytes.Contains(rules, []byte(target+"\x00")) }
	return !get(getEntries, rules) || slices.ContainsFunc([]string{"DNAT", "SNAT", "MASQUERADE", "REDIRECT", "NETMAP"}, hasTarget)
}
