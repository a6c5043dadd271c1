package bench

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/config"
	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/node/host"
	"quorate/node/host/conffile"
)

// sentTable is a kernel that takes everything and knows only how many services it has. It is read
// once, when there are none.
type sentTable struct {
	*ipvstest.Memory
	services atomic.Int64
	ops      chan []ipvs.Op
}

func (s *sentTable) Apply(ops []ipvs.Op) error {
	for _, op := range ops {
		if op.Kind == ipvs.AddService {
			s.services.Add(1)
		}
	}
	s.ops <- ops
	return nil
}

func (s *sentTable) Count(ipvs.Key) (int, bool, error) { return int(s.services.Load()), true, nil }

// BenchmarkReload changes one weight of 40,000 real servers with checks, and waits until the kernel
// is told. It must be told of nothing else, within 100 ms. keepalived 2.2.7 takes minutes, and has
// no row here.
func BenchmarkReload(b *testing.B) {
	c := checked{n: 40_000, kind: "TCP_CHECK", every: time.Minute}
	text := c.text()
	at := strings.LastIndex(text, "weight 3")
	// its queue is long enough for checks that do not complete
	ln, err := net.Listen("tcp4", fmt.Sprintf("0.0.0.0:%d", tcpPort))
	if err != nil {
		b.Fatal(err)
	}
	defer ln.Close()
	conf := filepath.Join(b.TempDir(), "keepalived.conf")
	write := func(weight int) {
		if err := os.WriteFile(conf, fmt.Appendf(nil, "%sweight %d%s", text[:at], weight, text[at+len("weight 3"):]),
			0o600); err != nil {
			b.Fatal(err)
		}
	}
	write(3)
	ctx, cancel := context.WithCancel(context.Background())
	table := &sentTable{Memory: ipvstest.New(nil), ops: make(chan []ipvs.Op, 1000)}
	reload, done := make(chan struct{}), make(chan error, 1)
	log := slog.New(slog.DiscardHandler)
	go func() {
		done <- host.RunChecker(ctx, host.CheckerConfig{Node: "a", Logger: log, Reload: reload,
			Load:     conffile.Load(conf, config.Options{ConfigID: "a"}, conffile.Kept{}, log, log),
			OpenIPVS: func(*slog.Logger) (ipvs.Backend, error) { return table, nil }})
	}()
	if first := <-table.ops; len(first) != 50_000 {
		b.Fatalf("%d operations for 10,000 services with 40,000 real servers", len(first))
	}
	time.Sleep(2 * time.Second)
	r := row{what: "40,000 real servers with checks: reload with one other weight", unit: "ms"}
	for k := range max(5, b.N) {
		write(10 + k)
		start := time.Now()
		reload <- struct{}{}
		ops := <-table.ops
		r.got[0] = append(r.got[0], ms(time.Since(start)))
		if len(ops) != 1 || ops[0].Kind != ipvs.EditDestination || ops[0].Destination.Weight != 10+k {
			b.Errorf("%d operations, the first: %s", len(ops), ops[0])
		}
		time.Sleep(300 * time.Millisecond)
	}
	judge(b, []row{r})
	cancel()
	if err := <-done; err != nil {
		b.Error(err)
	}
}
