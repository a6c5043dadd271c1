package conffile

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
	"quorate/node/host/supervisor"
)

// A regex that the health checks cannot use takes its servers down: a reload with one is refused, a
// start is not.
func TestLoadFileRegex(t *testing.T) {
	path, log := filepath.Join(t.TempDir(), "keepalived.conf"), &hosttest.LogBuffer{}
	load := Load(path, config.Options{ConfigID: "d1", NoServices: true}, Kept{}, log.Logger(),
		log.Logger())
	for _, c := range []struct{ regex, err string }{
		{"o(?R)k", ""},
		{"o(?R)+k", `regex "o(?R)+k" cannot be used`},
		{"ok", ""},
	} {
		text := "virtual_server 192.0.2.1 80 {\nlb_algo rr\nlb_kind NAT\nprotocol TCP\nreal_server 192.0.2.2 80 {\nHTTP_GET {\nurl {\npath /\nregex " + c.regex + "\n}\n}\n}\n}\n"
		hosttest.Must(t, os.WriteFile(path, []byte(text), 0o644))
		_, _, err := load()
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: %v", c.regex, err)
		}
	}
	if !strings.Contains(log.String(), "o(?R)k") {
		t.Errorf("the start was silent\n%s", log)
	}
}

// A wrong SSL password fails the SSL_GET checks. A reload refuses it, but a first start must still bring up the VIPs.
func TestLoadWrongSSLPassword(t *testing.T) {
	testenv.Need(t, "openssl")
	dir, log := t.TempDir(), &hosttest.LogBuffer{}
	openssl := exec.Command("openssl", strings.Fields("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 "+
		"-subj /CN=client -passout pass:s3cr3t -keyout client.key -out client.crt")...)
	openssl.Dir = dir
	if out, err := openssl.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	path := filepath.Join(dir, "keepalived.conf")
	load := Load(path, config.Options{ConfigID: "d1"}, Kept{}, log.Logger(), log.Logger())
	const wrong = "the password does not decrypt the key"
	for _, c := range []struct {
		step, password, kind string
		logged, refused      bool
	}{
		{"first start", "mistyped", "SSL_GET", true, false},
		{"reload with the right password", "s3cr3t", "SSL_GET", false, false},
		{"reload with a wrong password", "mistyped", "SSL_GET", true, true},
		{"reload with a wrong password that no check uses", "mistyped", "HTTP_GET", false, false},
	} {
		hosttest.Must(t, os.WriteFile(path, fmt.Appendf(nil,
			"SSL {\npassword %s\ncertificate %s/client.crt\nkey %[2]s/client.key\n}\n"+
				"virtual_server 192.0.2.1 443 {\nlb_algo rr\nlb_kind NAT\nprotocol TCP\n"+
				"real_server 192.0.2.2 443 {\n%s {\nurl {\npath /\n}\n}\n}\n}\n", c.password, dir, c.kind), 0o600))
		before := len(log.String())
		cfg, _, err := load()
		if c.refused != (cfg == nil) || c.refused != (err != nil) || err != nil && !strings.Contains(err.Error(), wrong) {
			t.Errorf("%s: got a configuration: %v, error: %v", c.step, cfg != nil, err)
		}
		said := log.String()[before:]
		if strings.Contains(said, wrong) != c.logged || strings.Contains(fmt.Sprint(said, err), c.password) {
			t.Errorf("%s: error %v, log:\n%s", c.step, err, said)
		}
	}
}

// Who starts with the file of a keepalived that passes over its errors is told how it would run.
func TestLoadFileOfKeepalived(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	hosttest.Must(t, os.WriteFile(path, []byte("vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n nosuch\n}\n"), 0o600))
	_, _, err := Load(path, config.Options{ConfigID: "lb1"}, Kept{}, slog.New(slog.DiscardHandler), slog.New(slog.DiscardHandler))()
	if err == nil || !strings.HasSuffix(err.Error(), "run clusterctl import lb1="+path+" --out NEW") {
		t.Error(err)
	}
}

// A file that is empty at a reload is being written: it is refused, and read when the file is complete.
// One that never had anything in it is what keepalived takes it for.
func TestLoadFileEmpty(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	load := Load(path, config.Options{ConfigID: "d1"}, Kept{}, slog.New(slog.DiscardHandler),
		slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		text      string
		instances int
		refused   bool
	}{
		{"", 0, false},
		{"vrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n 10.0.0.100\n }\n}\n", 1, false},
		{"", 0, true},
		{" \n", 0, true},
		{"# nothing, and on purpose\n", 0, false},
	} {
		if err := os.WriteFile(path, []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := load()
		if c.refused != (err != nil) || err != nil && !strings.Contains(err.Error(),
			"Reload when the file is complete") {
			t.Errorf("%q: %v", c.text, err)
		}
		if err == nil && len(cfg.Instances) != c.instances {
			t.Errorf("%q: %d instances", c.text, len(cfg.Instances))
		}
	}
}

// The worker that takes the place of one that died runs what that one ran, whatever has become of
// the file; one that is started by a reload does so if the file cannot be used. The first worker of
// a daemon does not, and neither does a reload of a living one.
func TestLoadFileInherits(t *testing.T) {
	dir := t.TempDir()
	path, kept := filepath.Join(dir, "keepalived.conf"), filepath.Join(dir, "vrrp-config.json")
	t.Setenv("NETWORK", "10.0.0")
	write := func(name, text string) {
		hosttest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	const good = "include parts/*.conf\n# caf\xe9\nvrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n ${_ENV NETWORK}.100\n }\n}\n"
	const other = "vrrp_instance VI_2 {\n interface eth0\n virtual_router_id 52\n virtual_ipaddress {\n 10.0.0.102\n }\n}\n"
	reader := func(first supervisor.Inheritance) func() string {
		f := Load(path, config.Options{ConfigID: "d1"}, Kept{Path: kept, First: first},
			slog.New(slog.DiscardHandler), slog.New(slog.DiscardHandler))
		return func() string {
			cfg, _, err := f()
			if err != nil {
				return "refused"
			}
			names := ""
			for _, i := range cfg.Instances {
				names += i.Name + " "
			}
			return names
		}
	}
	is := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	hosttest.Must(t, os.Mkdir(filepath.Join(dir, "parts"), 0o700))
	write("parts/more.conf", other)
	write("keepalived.conf", good)
	is(reader(supervisor.InheritAll)(), "VI_2 VI_1 ")                      // nothing is noted yet
	if st, err := os.Stat(kept); err != nil || st.Mode().Perm() != 0o600 { // there are passwords in it
		t.Fatal(st, err)
	}
	hosttest.Must(t, os.RemoveAll(filepath.Join(dir, "parts")))
	for _, bad := range []string{"", "vrrp_instance VI_1 {\n interfaze eth0\n}\n", "missing"} {
		if write("keepalived.conf", bad); bad == "missing" {
			hosttest.Must(t, os.Remove(path))
		}
		for _, first := range []supervisor.Inheritance{supervisor.InheritAll, supervisor.InheritReload} {
			next := reader(first)
			is(next(), "VI_2 VI_1 ")
			is(next(), "refused")
		}
		if bad != "" {
			is(reader(supervisor.InheritNothing)(), "refused")
		}
	}
	write("keepalived.conf", other) // in the middle of a change
	next := reader(supervisor.InheritAll)
	is(next(), "VI_2 VI_1 ")
	is(next(), "VI_2 ")
	is(reader(supervisor.InheritAll)(), "VI_2 ")
	write("keepalived.conf", good)
	is(reader(supervisor.InheritReload)(), "VI_1 ")
	write("keepalived.conf", other)
	is(reader(supervisor.InheritAll)(), "VI_1 ")
	is(reader(supervisor.InheritNothing)(), "VI_2 ")
	hosttest.Must(t, os.Mkdir(kept+".new", 0o700)) // the next one cannot be noted
	write("keepalived.conf", good)
	is(reader(supervisor.InheritNothing)(), "VI_1 ")
	is(reader(supervisor.InheritAll)(), "VI_1 ")
	hosttest.Must(t, os.Remove(kept+".new"))
	write("keepalived.conf", other)
	hosttest.Must(t, os.WriteFile(kept, []byte("{torn"), 0o600))
	is(reader(supervisor.InheritAll)(), "VI_2 ")
	hosttest.Must(t, os.WriteFile(kept, []byte("{torn"), 0o600))
	write("keepalived.conf", "x")
	is(reader(supervisor.InheritAll)(), "refused")
}

// CR line ends are read, but a file with which keepalived starts still starts the daemon. A worker
// that inherits the configuration reads the same as its predecessor.
func TestLoadCRLineEnds(t *testing.T) {
	const instance = "# site\rvrrp_instance A {\rinterface eth0\rvirtual_router_id 5\rnotify “/bin/true”\r}\r"
	for text, want := range map[string]int{instance: 1, instance + "nosuch\r": 0} {
		dir, quiet := t.TempDir(), slog.New(slog.DiscardHandler)
		path := filepath.Join(dir, "keepalived.conf")
		hosttest.Must(t, os.WriteFile(path, []byte(text), 0o600))
		for _, first := range []supervisor.Inheritance{supervisor.InheritNothing, supervisor.InheritAll} {
			cfg, _, err := Load(path, config.Options{}, Kept{Path: filepath.Join(dir, "kept"), First: first},
				quiet, quiet)()
			if err != nil || len(cfg.Instances) != want {
				t.Fatalf("%q: %+v, %v", text, cfg, err)
			}
			hosttest.Must(t, os.RemoveAll(path))
		}
	}
}

// An include that is too large must not be skipped like one that is unreadable.
func TestTooLarge(t *testing.T) {
	dir := t.TempDir()
	main, large := filepath.Join(dir, "main"), filepath.Join(dir, "large")
	hosttest.Must(t, os.WriteFile(main, []byte("include large\n"), 0o600))
	hosttest.Must(t, os.WriteFile(large, nil, 0o600))
	hosttest.Must(t, os.Truncate(large, config.MaxBytes+1))
	for _, path := range []string{main, large} {
		_, ds := config.Parse(path, Source{}, config.Options{})
		if len(ds) != 1 || ds[0].Code != "too-large" || !ds.HasErrors() {
			t.Errorf("%s: %s", path, ds.Text(nil))
		}
	}
}

func TestKeyWithByteOrderMark(t *testing.T) {
	path, key := filepath.Join(t.TempDir(), "key"), strings.Repeat("k", 32)
	hosttest.Must(t, os.WriteFile(path, []byte("\ufeff"+key+"\r\n"), 0o600))
	if got, err := Key(path); got != key || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestStandaloneWarnsOfWebhooks(t *testing.T) {
	path, log := filepath.Join(t.TempDir(), "keepalived.conf"), &hosttest.LogBuffer{}
	hosttest.Must(t, os.WriteFile(path, []byte("cluster {\n webhook slack https://example.com/hook\n}\n"), 0o600))
	_, _, err := Load(path, config.Options{ConfigID: "d1"}, Kept{}, log.Logger(), log.Logger())()
	if err != nil || !strings.Contains(log.String(), "does not send webhooks") {
		t.Errorf("error %v, log:\n%s", err, log)
	}
}
