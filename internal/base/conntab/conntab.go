package conntab

import (
	"io"
	"io/fs"
	"strconv"
	"strings"
)

// MaxBuckets returns the largest size of the table in this thread's network namespace, or 0 if that is unknown.
// root is the root directory.
//
// Before Linux 7.1, the size is fixed. Later kernels resize the table up to 2^conn_tab_bits buckets, and
// show the current size in /proc.
func MaxBuckets(root fs.FS) int {
	if _, err := fs.Stat(root, "proc/sys/net/ipv4/vs/conn_lfactor"); err == nil {
		bits, err := strconv.ParseUint(firstLine(root, "sys/module/ip_vs/parameters/conn_tab_bits"), 10, 5)
		if err != nil {
			return 0
		}
		return 1 << bits
	}
	_, size, _ := strings.Cut(firstLine(root, "proc/thread-self/net/ip_vs"), "(size=")
	buckets, _ := strconv.Atoi(strings.TrimSuffix(size, ")"))
	return buckets
}

// firstLine reads only the start of a file, because the kernel would otherwise list every service.
func firstLine(root fs.FS, name string) string {
	f, err := root.Open(name)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	head, _ := io.ReadAll(io.LimitReader(f, 128))
	line, _, _ := strings.Cut(string(head), "\n")
	return line
}
