package etcdtest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"quorate/internal/harness/testenv"
)

// Versions that are tested.
const (
	Oldest  = "oldest"
	Current = "current"
	// RootStatus is a release that allows Maintenance.Status only for the root role.
	RootStatus = "3.6.5"
)

// Config says what cluster to start.
type Config struct {
	Version string // when empty: $QUORATE_TEST_ETCD (see scripts/etcd), or else Oldest
	Members int    // 1 when 0
	// Auth: TLS with client certificates, and a user who may write below Prefix only. With ByCert
	// the certificate is enough, else there is a password too.
	Auth, ByCert bool
	Prefix       string
	Quota        int // --quota-backend-bytes; 0: that of etcd
	// Sync: what is acknowledged is on the disk. Tests do without.
	Sync bool
	// Election is --election-timeout, 1 s when 0. A busy machine needs more.
	Election time.Duration
	// Host is the address to listen on, a loopback address of its own when empty.
	Host string
}

// Cluster is a running etcd. It ends with the test.
type Cluster struct {
	Endpoints []string
	// With Auth: PEM, and who may write.
	CA, Cert, Key, User, Password string

	t       testing.TB
	program string
	built   bool // by scripts/etcd
	members []*member
	ca      authority
	root    string // the password of who may do everything; empty: all may
}

type member struct {
	config string
	cmd    *exec.Cmd
	log    string
}

// clusters counts the loopback addresses that Start has used.
var clusters atomic.Uint32

// Start starts a cluster and waits until it answers. Under -short it skips the test.
func Start(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	testenv.Slow(t)
	c := &Cluster{t: t}
	c.program, c.built = program(t, cfg.Version)
	if cfg.Host == "" {
		// On 127.0.0.1, an outgoing connection can take a free port before etcd listens on it.
		pid := os.Getpid()
		cfg.Host = fmt.Sprintf("127.%d.%d.%d", 251+pid%4, pid/4%250, 1+clusters.Add(1)%250)
	}
	n, election := max(cfg.Members, 1), cmp.Or(cfg.Election, time.Second)
	dir := t.TempDir()
	scheme, tls := "http", ""
	if cfg.Auth {
		scheme = "https"
		c.ca = authority{dir: dir, host: cfg.Host}
		c.NewCA()
		tls = fmt.Sprintf("client-transport-security:\n  cert-file: %[1]s/server.pem\n  key-file: %[1]s/server.key\n"+
			"  trusted-ca-file: %[1]s/ca.pem\n  client-cert-auth: true\n", dir)
	}
	ports := freePorts(t, cfg.Host, 2*n)
	var peers []string
	for i := range n {
		peers = append(peers, fmt.Sprintf("m%d=http://%s", i, ports[i]))
		c.Endpoints = append(c.Endpoints, scheme+"://"+ports[n+i])
	}
	for i := range n {
		m := &member{config: filepath.Join(dir, fmt.Sprintf("m%d.yaml", i)),
			log: filepath.Join(dir, fmt.Sprintf("m%d.log", i))}
		text := fmt.Sprintf(`name: m%d
data-dir: %s/m%[1]d
listen-peer-urls: http://%[3]s
initial-advertise-peer-urls: http://%[3]s
listen-client-urls: %[4]s
advertise-client-urls: %[4]s
initial-cluster: %[5]s
initial-cluster-token: %[2]s
initial-cluster-state: new
logger: zap
log-level: warn
unsafe-no-fsync: %[7]t
quota-backend-bytes: %[8]d
heartbeat-interval: %[9]d
election-timeout: %[10]d
%[6]s`, i, dir, ports[i], c.Endpoints[i], strings.Join(peers, ","), tls, !cfg.Sync, cfg.Quota,
			election.Milliseconds()/10, election.Milliseconds())
		if !cfg.Sync { // benchmarks keep the real cost of a password check
			text += "bcrypt-cost: 4\n"
		}
		if err := os.WriteFile(m.config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c.members = append(c.members, m)
		c.Restart(i)
	}
	t.Cleanup(func() {
		for i := range c.members {
			c.Kill(i)
		}
	})
	c.wait()
	if cfg.Auth {
		c.authorize(cfg.Prefix)
	}
	if cfg.ByCert {
		c.User, c.Password = "", ""
	}
	return c
}

// Kill ends a member as a lost machine would.
func (c *Cluster) Kill(i int) {
	if m := c.members[i]; m.cmd != nil {
		_ = m.cmd.Process.Kill()
		_ = m.cmd.Wait() // killed, as it says
		m.cmd = nil
	}
}

// PID is the process of a member that runs.
func (c *Cluster) PID(i int) int { return c.members[i].cmd.Process.Pid }

// Freeze has a member hang: its host answers, and it does not. Thaw ends that.
func (c *Cluster) Freeze(i int) { _ = c.members[i].cmd.Process.Signal(syscall.SIGSTOP) }

// Thaw has a frozen member go on.
func (c *Cluster) Thaw(i int) { _ = c.members[i].cmd.Process.Signal(syscall.SIGCONT) }

// Restart starts a member that was killed.
func (c *Cluster) Restart(i int) {
	c.t.Helper()
	m := c.members[i]
	log, err := os.OpenFile(m.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	args := []string{"--config-file", m.config}
	if c.built {
		args = []string{m.config}
	}
	m.cmd = exec.Command(c.program, args...)
	m.cmd.Stdout, m.cmd.Stderr = log, log
	if err := m.cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
}

// Client is one of root's.
func (c *Cluster) Client() *clientv3.Client {
	c.t.Helper()
	cfg := clientv3.Config{Endpoints: c.Endpoints, DialTimeout: 5 * time.Second, Logger: zap.NewNop()}
	if c.CA != "" {
		cfg.TLS = c.clientTLS()
		if c.root != "" {
			cfg.Username, cfg.Password = "root", c.root
		}
	}
	cl, err := clientv3.New(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = cl.Close() })
	return cl
}

func (c *Cluster) wait() {
	c.t.Helper()
	cl := c.Client()
	var err error
	for range 100 {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_, err = cl.Get(ctx, "health")
		cancel()
		if err == nil {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	b, _ := os.ReadFile(c.members[0].log)
	c.t.Fatalf("etcd does not answer: %v\n%s", err, b[max(0, len(b)-2000):])
}

// authorize makes a user who may write below prefix only.
func (c *Cluster) authorize(prefix string) {
	c.t.Helper()
	cl, ctx := c.Client(), context.Background()
	const user, password = clientName, "secret"
	_, err := cl.UserAdd(ctx, "root", password)
	must := func(_ any, e error) {
		if err == nil {
			err = e
		}
	}
	must(cl.RoleAdd(ctx, "root"))
	must(cl.UserGrantRole(ctx, "root", "root"))
	must(cl.UserAdd(ctx, user, password))
	must(cl.RoleAdd(ctx, user))
	must(cl.RoleGrantPermission(ctx, user, prefix, clientv3.GetPrefixRangeEnd(prefix),
		clientv3.PermissionType(clientv3.PermReadWrite)))
	must(cl.UserGrantRole(ctx, user, user))
	must(cl.AuthEnable(ctx))
	if err != nil {
		c.t.Fatal(err)
	}
	c.User, c.Password, c.root = user, password, password
}

func freePorts(t testing.TB, host string, n int) (addresses []string) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", host+":0")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		addresses = append(addresses, l.Addr().String())
	}
	return addresses
}

// program returns the server of a version, and whether scripts/etcd built it.
func program(t testing.TB, version string) (path string, built bool) {
	t.Helper()
	if version = cmp.Or(version, os.Getenv("QUORATE_TEST_ETCD"), Oldest); version == Oldest {
		testenv.Need(t, "etcd")
		path, _ = testenv.Find("etcd")
		return path, false
	}
	mod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	script := exec.Command(filepath.Join(filepath.Dir(string(mod)), "scripts", "etcd"), version)
	script.Stderr = &stderr
	out, err := script.Output()
	if err != nil {
		testenv.Missing(t, fmt.Sprintf("etcd %s cannot be built: %v\n%s", version, err, &stderr))
	}
	return strings.TrimSpace(string(out)), true
}

// Forget makes a killed member lose its data, as when an etcd is set up anew. Restore puts them
// back.
func (c *Cluster) Forget(i int) (kept string) {
	c.t.Helper()
	dir := strings.TrimSuffix(c.members[i].config, ".yaml")
	kept = fmt.Sprintf("%s.%d", dir, time.Now().UnixNano())
	if err := os.Rename(dir, kept); err != nil {
		c.t.Fatal(err)
	}
	b, err := os.ReadFile(c.members[i].config)
	if err == nil { // the cluster's id comes of the token
		b = append(b, "initial-cluster-token: "+filepath.Base(kept)+"\n"...)
		err = os.WriteFile(c.members[i].config, []byte(dropFirst(string(b), "initial-cluster-token:")), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return kept
}

// Restore puts back what Forget has kept.
func (c *Cluster) Restore(i int, kept string) {
	c.t.Helper()
	dir := strings.TrimSuffix(c.members[i].config, ".yaml")
	if err := os.Rename(dir, dir+".new"); err != nil {
		c.t.Fatal(err)
	}
	if err := os.Rename(kept, dir); err != nil {
		c.t.Fatal(err)
	}
}

// dropFirst removes the first line that begins so.
func dropFirst(text, begin string) string {
	lines := strings.SplitAfter(text, "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, begin) {
			return strings.Join(append(lines[:i:i], lines[i+1:]...), "")
		}
	}
	return text
}

// Usage is what all members together have taken: processor time since they began, and bytes of
// memory now.
func (c *Cluster) Usage() (cpu time.Duration, memory int64) {
	c.t.Helper()
	for _, m := range c.members {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.cmd.Process.Pid))
		f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:])) // state is field 3 of proc(5)
		if err != nil || len(f) < 22 {
			c.t.Fatalf("usage of an etcd: %v, %q", err, b)
		}
		number := func(i int) (n int64) {
			if n, err = strconv.ParseInt(f[i], 10, 64); err != nil {
				c.t.Fatal(err)
			}
			return n
		}
		cpu += time.Duration(number(11)+number(12)) * 10 * time.Millisecond // clock ticks
		memory += number(21) * int64(os.Getpagesize())
	}
	return cpu, memory
}
