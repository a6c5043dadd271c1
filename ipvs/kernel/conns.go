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

// connLines is how many connections are read between two looks at the context.
const connLines = 1000

// Conns hands every connection of the calling thread's network namespace to take, but for those of
// Kick. When ctx ends it stops and returns its error.
func Conns(ctx context.Context, take func(ipvs.Conn)) error {
	f, err := os.Open("/proc/thread-self/net/ip_vs_conn")
	if errors.Is(err, fs.ErrNotExist) {
		return ErrMissing
	}
	if err != nil {
		return fmt.Errorf("cannot read the IPVS connections: %w", err)
	}
	defer func() { _ = f.Close() }()
	lines := bufio.NewScanner(f)
	lines.Scan() // names of the columns
	for n := 1; lines.Scan(); n++ {
		if c, ok := ipvs.ParseConn(lines.Bytes()); ok && c.Virtual != kickService {
			take(c)
		}
		if n%connLines == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return lines.Err()
}
