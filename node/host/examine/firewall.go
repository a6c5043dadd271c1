package examine

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"time"
	"unsafe"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"quorate/node/doctor"
	"quorate/node/doctor/firewall"
)

const (
	programLimit = 3 * time.Second
	maxRules     = 64 << 20 // bytes that a program may print
)

// dumps are the programs that print rules. The legacy ones are asked only where their tables are
// in use, since they would make them.
var dumps = []struct {
	program string
	argv    []string
	legacy  string
}{
	{"nft", []string{"nft", "-j", "list", "ruleset"}, ""},
	{"iptables", []string{"iptables-save"}, ""},
	{"ip6tables", []string{"ip6tables-save"}, ""},
	{"iptables-legacy", []string{"iptables-legacy-save"}, "ip_tables_names"},
	{"ip6tables-legacy", []string{"ip6tables-legacy-save"}, "ip6_tables_names"},
}

func firewalls(ctx context.Context, f *doctor.Facts) {
	if os.Geteuid() != 0 {
		return
	}
	switch err := probeNFTables(); {
	case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE): // the kernel was never asked
		f.Unseen = append(f.Unseen, "nftables: no file descriptor is free; raise LimitNOFILE of "+
			"clusterd.service, or the sysctl fs.file-max ("+err.Error()+")")
		return
	case err != nil:
		f.NFTables = err.Error()
	}
	seen := map[string]bool{}
	for _, d := range dumps {
		if names, _ := os.ReadFile("/proc/thread-self/net/" + d.legacy); d.legacy != "" && len(names) == 0 {
			continue
		}
		out, err := Output(ctx, d.argv...)
		switch {
		case errors.Is(err, exec.ErrNotFound):
			if d.program == "nft" {
				f.Unseen = append(f.Unseen, "nftables: nft is not installed")
			}
		case err != nil:
			f.Unseen = append(f.Unseen, d.argv[0]+": "+err.Error())
		case !seen[family(d.program)+rules(out)]: // iptables may be iptables-legacy
			seen[family(d.program)+rules(out)] = true
			f.Firewall = append(f.Firewall, firewall.Dump{Program: d.program, Text: out})
		}
	}
}

// probeNFTables asks the kernel itself. The list of modules is often missing in a container.
func probeNFTables() error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	_, err = c.ListTables()
	return err
}

func family(program string) string { return program[:min(len(program), 4)] }

// rules is a dump without comments, which have the time.
func rules(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#") {
			b.WriteString(line)
		}
	}
	return b.String()
}

// Output runs a program of the host, which must not take long, and returns what it prints.
func Output(ctx context.Context, argv ...string) (string, error) {
	path, err := lookPath(argv[0])
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, programLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, argv[1:]...)
	cmd.WaitDelay = time.Second
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}
	var out, bad bounded
	cmd.Stdout, cmd.Stderr = &out, &bad
	if err := cmd.Run(); err != nil {
		if text := strings.TrimSpace(bad.String()); text != "" {
			err = errors.New(text[:min(len(text), 200)])
		}
		return out.String(), err
	}
	return out.String(), nil
}

func lookPath(name string) (string, error) {
	for _, dir := range []string{"/usr/sbin/", "/sbin/", "/usr/bin/", "/bin/"} {
		if path, err := exec.LookPath(dir + name); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(name)
}

// bounded keeps the beginning of what is written to it.
type bounded struct{ bytes.Buffer }

func (b *bounded) Write(p []byte) (int, error) {
	_, _ = b.Buffer.Write(p[:min(len(p), max(0, maxRules-b.Len()))])
	return len(p), nil
}

// joinsPackets asks the driver of a network card (ethtool -k: large-receive-offload).
func joinsPackets(name string) bool {
	const (
		getFlags = 0x25 // ETHTOOL_GFLAGS
		lro      = 1 << 15
	)
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(fd) }()
	value := struct{ cmd, data uint32 }{cmd: getFlags}
	request := struct {
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [16]byte
	}{data: unsafe.Pointer(&value)}
	copy(request.name[:unix.IFNAMSIZ-1], name)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL,
		uintptr(unsafe.Pointer(&request)))
	return errno == 0 && value.data&lro != 0
}
