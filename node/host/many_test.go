package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

const (
	manyInstances = 255
	manyVIPs      = 20
)

// manyConf is the heaviest thing one interface can be asked for: every VRID, twenty addresses each,
// ten adverts a second.
func manyConf(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	for i := 1; i <= manyInstances; i++ {
		fmt.Fprintf(&b, "vrrp_instance V%d {\n interface v0\n virtual_router_id %d\n version 3\n advert_int 0.1\n garp_master_delay 1\n virtual_ipaddress {\n", i, i)
		for k := 1; k <= manyVIPs; k++ {
			fmt.Fprintf(&b, "  10.7.%d.%d\n", i, k)
		}
		b.WriteString(" }\n}\n")
	}
	path := filepath.Join(t.TempDir(), "many.conf")
	hosttest.Must(t, os.WriteFile(path, []byte(b.String()), 0o600))
	return path
}

// Five thousand addresses and twenty-five thousand gratuitous ARPs must not delay one advert so
// much that an instance gives up, and a stop must not take longer than a supervisor waits.
func TestManyInstances(t *testing.T) {
	if !hosttest.AloneInNetns(t) {
		return
	}
	v0, _ := hosttest.Cable(t)
	path := manyConf(t)
	// An instance steps down when its adverts are three intervals late, so both results depend on time.
	testenv.Measure(t, 150*time.Millisecond, func() error { return runMany(t, v0, path) })
}

// runMany starts and stops a worker. It returns an error if instances flap or the stop is slow.
func runMany(t *testing.T, v0 netlink.Link, path string) (err error) {
	log := &hosttest.LogBuffer{}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- RunVRRP(ctx, VRRPConfig{Node: "lb", RunDir: t.TempDir(),
			Logger: slog.New(slog.NewTextHandler(log, nil)),
			Load:   func() (*config.Config, int64, error) { c, err := parse(path); return c, 0, err }})
	}()
	held := func() (n int) {
		list, _ := netlink.AddrList(v0, netlink.FAMILY_V4)
		for _, a := range list {
			if a.IP.Mask(net.CIDRMask(16, 32)).Equal(net.IPv4(10, 7, 0, 0)) {
				n++
			}
		}
		return n
	}
	count := func(what string) int { return strings.Count(log.String(), what) }
	began := time.Now()
	hosttest.Eventually(t, 30*time.Second, func() bool { return held() == manyInstances*manyVIPs },
		func() string { return fmt.Sprintf("%d addresses\n%.4000s", held(), log.String()) })
	t.Logf("all %d addresses after %v", manyInstances*manyVIPs, time.Since(began))
	time.Sleep(5 * time.Second) // the second block of announcements, and fifty adverts of each
	if m, b := count("Entering MASTER STATE"), count("Entering BACKUP STATE"); m != manyInstances ||
		b != manyInstances {
		err = fmt.Errorf("%d times MASTER and %d times BACKUP, want each %d times\n%.4000s", m, b, manyInstances,
			log.String())
	}
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "host.error") || strings.Contains(line, "vrrp.repair") {
			t.Error(line)
		}
	}
	began = time.Now()
	cancel()
	hosttest.Must(t, <-ended)
	took := time.Since(began)
	t.Logf("stopping took %v", took)
	if n := held(); n != 0 {
		t.Errorf("stopping left %d addresses", n)
	}
	if took > 5*time.Second {
		err = errors.Join(err, fmt.Errorf("stopping took %v", took))
	}
	return err
}
