package standin

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/checkpoint"
	"quorate/vrrp"
)

// TestBesideKeepalived: where a vrrp worker has died and a keepalived of the same host is owner,
// neither the stand-in nor the last clean-up takes the address from it; once it is gone they do.
func TestBesideKeepalived(t *testing.T) {
	testenv.Need(t, "keepalived")
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	dir := t.TempDir()
	conf := filepath.Join(dir, "conf")
	hosttest.Must(t, os.WriteFile(conf,
		[]byte("vrrp_instance VI_1 {\n interface v0\n virtual_router_id 51\n version 3\n advert_int 0.3\n virtual_ipaddress {\n 10.9.0.100/24\n }\n}\n"), 0o600))
	log := &hosttest.LogBuffer{}
	path, _ := testenv.Find("keepalived")
	k := exec.Command(path, "-n", "-l", "-D", "-P", "-f", conf, "-p", filepath.Join(dir, "k.pid"), "-r",
		filepath.Join(dir, "kv.pid"))
	k.Stdout, k.Stderr = log, log
	k.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	hosttest.Must(t, k.Start())
	vip := netip.MustParsePrefix("10.9.0.100/24")
	there := func() bool { return hosttest.HasAddress(t, v0, vip.Addr().String()) }
	hosttest.Eventually(t, 10*time.Second, there, log.String)

	saved, err := checkpoint.Open(dir)
	hosttest.Must(t, err)
	held := []node.Held{{Instance: "VI_1", VRID: 51, Interface: "v0", Address: config.Address{Prefix: vip}}}
	hosttest.Must(t, saved.Save(held))
	lg := slog.New(slog.NewTextHandler(log, nil))
	hosttest.Must(t, Release(dir, lg))
	if !there() {
		t.Fatalf("the last clean-up took it\n%s", log)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, dir, lg) }()
	other := hosttest.OpenTap(t, v1) // a worse director that has not heard the owner yet
	src, dst := netip.MustParseAddr("10.9.0.2"), netip.MustParseAddr("224.0.0.18")
	a := vrrp.Advert{Version: 3, VRID: 51, Priority: 1, Interval: 300 * time.Millisecond,
		Addrs: []netip.Addr{vip.Addr()}}
	payload, err := a.Append(nil, src, dst, false)
	hosttest.Must(t, err)
	for range 8 {
		time.Sleep(100 * time.Millisecond)
		other.Put(src.String(), dst.String(), 255, 112, string(payload))
	}
	if !there() {
		t.Fatalf("the stand-in took it\n%s", log)
	}
	cancel()
	hosttest.Must(t, <-ended)

	hosttest.Must(t, k.Process.Signal(syscall.SIGTERM))
	_ = k.Wait()
	hosttest.AddIP(t, v0, vip.String())
	hosttest.Must(t, Release(dir, lg))
	if there() {
		t.Errorf("nobody is owner, and the address is still there\n%s", log)
	}
}
