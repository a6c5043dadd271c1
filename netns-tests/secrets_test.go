package netnstests

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/api/remote"
	"quorate/config"
	"quorate/internal/harness/testenv"
)

// marker starts every secret that TestSecrets plants.
const marker = "s3cr3t"

var plantedSecret = regexp.MustCompile(`.{0,100}` + marker + `.{0,40}`)

// secretsConf has a secret in every place that is not a command's. Each <BLOCK> stands for the commands of that block.
const secretsConf = `$OPTIONS=-x s3cr3t-variable
$COMMAND=NOISY pass s3cr3t-command-variable
global_defs {
    notification_email { ops@example.com }
    notification_email_from lb@example.com
    smtp_server CLIENT
    smtp_alert
    @nowhere smtp_auth lb s3cr3t-mail
    <global_defs>
}
cluster {
    webhook json http://CLIENT:8080/s3cr3t-webhook severity info
    webhook feishu http://CLIENT:9/s3cr3t-dead-webhook secret s3cr3t-signing severity info
    @nowhere neighbor 192.168.2.1 remote_as 65000 password s3cr3t-bgp
}
SSL {
    password s3cr3t-key
}
vrrp_script gate {
    interval 1
    <vrrp_script>
}
vrrp_script variable {
    script "NOISY fail $OPTIONS"
}
vrrp_script whole {
    script "$COMMAND "
}
vrrp_script shell {
    # script "NOISY fail s3cr3t-comment"
    @d1 script "/bin/sh -c 'NOISY fail s3cr3t-d1'"
    @d2 script "/usr/bin/env PW=s3cr3t-d2 NOISY fail"
}
vrrp_script assignment {
    script "PW=s3cr3t-assignment NOISY"
}
vrrp_script unquoted {
    script NOISY s3cr3t-user
}
vrrp_script redis {
    REDIS_CHECK {
        password s3cr3t-redis
    }
}
vrrp_track_process process {
    process java -x s3cr3t-process
}
vrrp_sync_group G {
    group { VI_2 }
    <vrrp_sync_group>
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 150
    @d2 priority 100
    authentication {
        auth_type PASS
        auth_pass s3cr3tAP
    }
    track_script {
        gate
        variable weight -1
        whole weight -1
        shell weight -1
        assignment weight -1
        unquoted weight -1
        redis weight -1
    }
    track_process { process weight -1 }
    virtual_ipaddress { 192.168.2.240 }
    <vrrp_instance>
}
vrrp_instance VI_2 {
    interface eth0
    virtual_router_id 52
    version 3
    priority 100
    auth_hmac {
        key 1 s3cr3t-hmac-0123456789-0123456789
        active_key 1
    }
    virtual_ipaddress { 192.168.2.241 }
}
include services.conf
`

const secretsServices = `virtual_server 192.168.2.240 80 {
    delay_loop 1
    lb_algo rr
    lb_kind DR
    protocol TCP
    <virtual_server>
    real_server 192.168.2.221 80 {
        <virtual_server.real_server>
        MISC_CHECK {
            <virtual_server.real_server.MISC_CHECK>
        }
    }
    real_server CLIENT 9 {
        HTTP_GET {
            retry 0
            http_header X-Key s3cr3t-header
            url { path /health?k=s3cr3t-query }
        }
    }
}
`

// plantSecrets writes the configuration, with a command for every keyword that takes one, and returns its path. The
// commands print their arguments and a secret of their own. Checks fail once the file HOST.fails exists.
func (w *world) plantSecrets() string {
	w.write("password", marker+"-output\n")
	noisy := w.script("noisy", `echo "$*"; cat password; cat password >&2
case $1 in pass) ;; check) [ ! -e "$(ip -o -4 address show eth0 | grep -c 192.168.2.210).fails" ] ;; *) false ;; esac`)
	commands := map[string]string{}
	for _, k := range config.Keywords() {
		if !strings.HasPrefix(strings.TrimPrefix(k.Arguments, "["), "SCRIPT") {
			continue
		}
		if !strings.Contains(secretsConf+secretsServices, "<"+k.Block+">") {
			w.Fatalf("the configuration has no place for %s in %q", k.Name, k.Block)
		}
		does := "fail"
		if k.Name == "script" || k.Name == "misc_path" {
			does = "check"
		}
		commands[k.Block] += fmt.Sprintf("%s \"NOISY %s 6379 %s-%s\"\n", k.Name, does, marker, k.Name)
	}
	for _, name := range []string{"notify_fifo", "vrrp_notify_fifo", "lvs_notify_fifo"} {
		commands["global_defs"] += name + " " + filepath.Join(w.dir, name+"-${_INSTANCE}") + "\n"
	}
	fill := func(text string) string {
		for block, lines := range commands {
			text = strings.Replace(text, "<"+block+">\n", lines, 1)
		}
		return strings.NewReplacer("NOISY", noisy, "CLIENT", addresses["client"]).Replace(text)
	}
	w.write("services.conf", fill(secretsServices))
	return w.write("k.conf", fill(secretsConf))
}

// hasNoSecret fails the test if text, which comes from where, has a planted secret.
func (w *world) hasNoSecret(where, text string) {
	w.Helper()
	if leak := plantedSecret.FindString(text); leak != "" {
		w.Errorf("%s has a secret: %s", where, leak)
	}
}

// readAPI reads every route that the API describes, as the user of a context file.
func (w *world) readAPI(file, host string) {
	user, err := remote.LoadContext(file)
	w.check(err)
	cert, err := user.Certificate()
	w.check(err)
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, address string) (conn net.Conn, err error) {
			err = w.lab.Host("client").Do(func() error {
				conn, err = new(net.Dialer).DialContext(ctx, network, address)
				return err
			})
			return conn, err
		}}}
	get := func(path string) []byte {
		res, err := client.Get("https://" + w.address(host) + path)
		if err != nil {
			w.Error(err)
			return nil
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		return body
	}
	var described struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(get("/api/v1/openapi.json"), &described); err != nil || len(described.Paths) < 30 {
		w.Errorf("the API describes %d routes: %v", len(described.Paths), err)
	}
	for path, methods := range described.Paths {
		if methods["get"] == nil {
			continue
		}
		paths := []string{path}
		if strings.Contains(path, "{n}") {
			paths = []string{strings.Replace(path, "{n}", "1", 1), strings.Replace(path, "{n}", "local", 1)}
		}
		for _, path := range paths {
			w.hasNoSecret(filepath.Base(file)+": GET "+path, string(get(path)))
		}
	}
}

// A secret is planted in every place where a user can put one. It must be in nothing that a viewer or an operator can
// read, or that leaves the host. An operator can still edit the configuration, and root can see a check's output.
func TestSecrets(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "exim4")
	w := newWorld(t, "d1", "d2", "client")
	mails, box := w.mailServer("client"), w.hook("client")
	w.form("d1", "d2")
	w.hasNoSecret("the first push", w.ctl("d1", "push", w.plantSecrets(), "--watch", "0"))
	w.owned(20*time.Second, "d1", vip, "d1", "d2")
	w.write("1.fails", "") // on d1
	w.owned(20*time.Second, "d2", vip, "d1", "d2")
	users := map[string]string{}
	for _, role := range []string{"viewer", "operator"} {
		users[role] = filepath.Join(w.dir, role+".context")
		w.ctl("d1", "user", "add", role, "--role", role, "--file", users[role])
	}
	as := func(role, host string, args ...string) result {
		r := w.tryCtl(host, append([]string{"--context", users[role]}, args...)...)
		w.hasNoSecret(fmt.Sprint(role, ": ", args), r.out+r.err)
		return r
	}

	stored := func(flags ...string) string {
		text, _, _ := strings.Cut(w.ctl("d1", append([]string{"get", "--show-secrets"}, flags...)...), "# made from")
		return text
	}
	original, masked := stored(), as("operator", "client", "get").out
	edit := strings.NewReplacer("priority 150", "priority 160", "    real_server 192.168.2.221",
		"    real_server 192.168.2.222 80 {\n    }\n    real_server 192.168.2.221").Replace
	edited := w.write("edited.conf", edit(masked))
	as("operator", "client", "diff", edited)
	as("operator", "client", "rs", "add", "192.168.2.240:80", "192.168.2.223", "--like", "192.168.2.221", "--dry-run")
	if r := as("operator", "client", "push", edited, "--watch", "0"); r.code != 0 || stored() != edit(original) {
		t.Errorf("an operator's edit: %v\nstored:\n%s", r, stored())
	}
	for name, change := range map[string][2]string{
		"another program":  {"/usr/bin/env", "/bin/echo"},
		"another keyword":  {"notify_fault", "notify_faul"},
		"a readable field": {"interval 1", "interval $OPTIONS"},
	} {
		text := strings.Replace(edit(masked), change[0], change[1], 1)
		r := as("operator", "client", "push", w.write("moved.conf", text), "--watch", "0")
		if r.code != 4 || !regexp.MustCompile(`moved\.conf:\d+`).MatchString(r.err) {
			t.Errorf("%s: %v", name, r)
		}
	}
	as("operator", "client", "push", w.write("typo.conf", strings.ReplaceAll(original, "notify_", "notfy_")))
	local := strings.NewReplacer("priority 160", "priority 170", "-notify_stop", "-local").Replace(stored())
	w.hasNoSecret("a local push", w.ctl("d1", "push", "--local", w.write("local.conf", local)))
	r := w.tryCtl("d1", "push", "--local", w.write("local.conf", strings.Replace(w.ctl("d1", "get", "--local"), " 170", " 180", 1)))
	if r.code != 0 || stored("--local") != strings.Replace(local, " 170", " 180", 1) {
		t.Errorf("a local edit: %v\nstored:\n%s", r, stored("--local"))
	}

	if out := w.tryCtl("d1", "status").out; !strings.Contains(out, "clusterctl probe ") {
		t.Errorf("status does not say how to see a script's output:\n%s", out)
	}
	for _, name := range []string{"gate", "192.168.2.221"} {
		if r := w.tryCtl("d1", "probe", name); r.code != 1 || !strings.Contains(r.out, marker+"-output") {
			t.Errorf("root does not see the output of %s: %v", name, r)
		}
	}

	var readers sync.WaitGroup
	for role, host := range map[string]string{"viewer": "d1", "operator": "d2"} {
		readers.Go(func() {
			for _, command := range []string{"status", "status -o json", "why VI_1", "why 192.168.2.221", "events",
				"history", "services", "doctor", "get --show-secrets", "get --gen 1 -o json", "get --node d1",
				"render --node d2 --show-secrets -o json", "diff --gen 1", "probe gate", "debug", "audit"} {
				as(role, "client", strings.Fields(command)...)
			}
			w.readAPI(users[role], host)
		})
	}
	readers.Wait()
	for _, command := range []string{"get", "get --node d1", "render -o json", "local show", "notify test"} {
		w.hasNoSecret("root: "+command, w.tryCtl("d1", strings.Fields(command)...).String())
	}
	page := w.dashboard("d2")
	for _, path := range []string{"", "why?of=VI_1", "generation?n=1", "generation?n=2", "servers?of=192.168.2.240:80"} {
		w.hasNoSecret("the dashboard's /"+path, page(path))
	}
	w.readBundle("d1")

	w.ctl("d1", "local", "discard", "--yes")
	w.check(os.WriteFile(filepath.Join(w.stateDir("d1"), "policy"), []byte("user root\nrnu /x "+marker+"\n"), 0o644))
	if r := as("operator", "client", "rollback", "--yes"); !strings.Contains(r.err, "[policy]") {
		t.Errorf("the policy forbids nothing: %v", r)
	}
	w.eventually(20*time.Second, "the policy stops a check, and people are told of the failover", func() string {
		if out := as("viewer", "client", "status").out; !strings.Contains(out, "does not allow") {
			return out
		}
		if told := fmt.Sprint(box.all()); !strings.Contains(told, "moved from d1 to d2") || len(mails()) == 0 {
			return told
		}
		return ""
	})
	as("viewer", "client", "doctor")
	as("viewer", "client", "events")
	w.hasNoSecret("a webhook", fmt.Sprint(box.all()))
	w.hasNoSecret("a mail", fmt.Sprint(mails(), w.mailsWith(marker)))
	for _, d := range []string{"d1", "d2"} {
		w.hasNoSecret("the log of "+d, w.logOf(d))
		w.hasNoSecret("the metrics of "+d, w.ownMetrics(d))
	}
}

// readBundle searches every file of a support bundle.
func (w *world) readBundle(host string) {
	dir := filepath.Join(w.dir, "bundle")
	w.ctl(host, "debug", "--dir", dir, "--state-dir", w.stateDir(host))
	w.check(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			w.hasNoSecret(path, string(readFile(w, path)))
		}
		return err
	}))
}
