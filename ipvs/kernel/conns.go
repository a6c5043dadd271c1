package kernel

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"quorate/ipvs"
)

// Conns hands every connection of the calling thread's network namespace to take, but for those of
// Kick. When ctx ends it stops and returns its error.
func Conns(ctx context.Context, take func(ipvs.Conn)) error { return connPages(ctx, take, func() {}) }

// connPages is Conns, and calls between before each read from the kernel, which returns one page.
func connPages(ctx context.Context, take func(ipvs.Conn), between func()) error {
	f, err := os.Open("/proc/thread-self/net/ip_vs_conn")
	if errors.Is(err, fs.ErrNotExist) {
		return ErrMissing
	}
	if err != nil {
		return fmt.Errorf("cannot read the IPVS connections: %w", err)
	}
	defer func() { _ = f.Close() }()
	lines := bufio.NewScanner(pageReader{ctx.Err, f, between})
	lines.Scan()                             // names of the columns
	for lines.Scan() && lines.Err() == nil { // after an error, the last line may be cut short
		if c, ok := ipvs.ParseConn(lines.Bytes()); ok && c.Virtual != kickService {
			take(c)
		}
	}
	return lines.Err()
}

type pageReader struct {
	cancelled func() error
	file      *os.File
	between   func()
}

func (r pageReader) Read(b []byte) (int, error) {
	r.between()
	if err := r.cancelled(); err != nil {
		return 0, err
	}
	return r.file.Read(b)
}
