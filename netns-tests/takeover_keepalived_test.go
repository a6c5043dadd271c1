package netnstests

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// takeOverConf has every way in which an instance tells keepalived's state: by its VIP, on a virtual interface,
// by adverts alone, with AH's sequence numbers, and in FAULT.
const takeOverConf = `global_defs {
    script_user root
    vrrp_notify_fifo DIR/${_INSTANCE}.fifo
    vrrp_notify_fifo_script "DIR/fifo.sh ${_INSTANCE}"
}
vrrp_script good {
    script "/bin/sleep 0.2"
    weight 60
}
vrrp_script bad {
    script /bin/false
}
vrrp_sync_group G {
    group {
        WEB
        NO_VIP
    }
    notify DIR/notify.sh
}
$COMMON= \
    interface eth0 \
    @d1 priority 150 \
    @d2 priority 100 \
    notify DIR/notify.sh
vrrp_instance WEB {
    $COMMON
    virtual_router_id 51
    virtual_ipaddress {
        192.168.2.240/24
    }
}
vrrp_instance NO_VIP {
    $COMMON
    virtual_router_id 52
}
vrrp_instance VMAC {
    $COMMON
    virtual_router_id 53
    use_vmac
    track_script {
        good
    }
    virtual_ipaddress {
        192.168.2.243/32
    }
}
vrrp_instance BROKEN {
    $COMMON
    virtual_router_id 54
    track_script {
        bad
    }
    virtual_ipaddress {
        192.168.2.244/24
    }
}
vrrp_instance AH {
    $COMMON
    virtual_router_id 55
    authentication {
        auth_type AH
        auth_pass secret
    }
    virtual_ipaddress {
        192.168.2.245/24
    }
}
`

// A keepalived pair with notify scripts becomes a cluster, as in "Without the package" of
// docs/from-keepalived.md. No request is lost and nothing is notified: not when take-over refuses, not when
// clusterd is stopped beside keepalived, and not when it takes over.
func TestTakeOverFromKeepalived(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "keepalived")
	w := newWorld(t, "d1", "d2", "client")
	directors := []string{"d1", "d2"}
	calls := w.write("calls", "")
	for name, text := range map[string]string{
		"notify.sh": `echo "$@" >>` + calls,
		"fifo.sh":   fmt.Sprintf(`while read -r line; do echo "fifo $line" >>%s; done <%s/$1.fifo`, calls, w.dir),
	} {
		w.check(os.Chmod(w.write(name, "#!/bin/sh\n"+text+"\n"), 0o755))
	}
	notified := func() string {
		b, err := os.ReadFile(calls)
		w.check(err)
		return string(b)
	}
	text := strings.ReplaceAll(takeOverConf, "DIR", w.dir)
	conf := w.write("keepalived.conf", text)
	program, _ := testenv.Find("keepalived")
	for _, d := range directors {
		w.web(d)
		dumps := filepath.Join(w.dir, d+"-tmp")
		w.check(os.Mkdir(dumps, 0o755))
		w.start(d, "env", "TMPDIR="+dumps, program, "-nl", "-f", conf, "-i", d)
	}
	w.form(directors...)
	vips := []netip.Addr{vip, netip.MustParseAddr("192.168.2.243"), netip.MustParseAddr("192.168.2.245")}
	servedBy := func(want string) {
		t.Helper()
		for _, a := range vips {
			w.eventually(10*time.Second, want+" answers for "+a.String(), func() string {
				if name, err := w.ask(w.lab.Host("client").Addr(), a); err != nil || name != want {
					return fmt.Sprint(name, err)
				}
				return ""
			})
		}
	}
	servedBy("d1")
	refuses := func(why string) {
		t.Helper()
		r := w.tryCtl("d1", "take-over", "--timeout", "1s")
		if r.code == 0 || !strings.Contains(strings.Join(strings.Fields(r.err), " "), why) ||
			len(w.running("d1", "keepalived")) < 2 {
			t.Fatalf("take-over must leave keepalived running and say %q: %v", why, r)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	asking.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			for _, a := range vips {
				// Less than the second after which a lost SYN is repeated.
				if name, err := w.askFor(900*time.Millisecond, w.lab.Host("client").Addr(), a); err != nil || name != "d1" {
					t.Errorf("%s was answered by %q: %v", a, name, err)
				}
			}
		}
	})
	refuses("no configuration")
	before := notified()
	if !strings.Contains(before, "GROUP G MASTER") || !strings.Contains(before, "fifo INSTANCE") {
		t.Fatalf("keepalived has notified only\n%s", before)
	}

	incomplete, _, _ := strings.Cut(text, "vrrp_instance AH")
	w.ctl("d1", "push", w.write("incomplete.conf", incomplete), "--watch", "0")
	refuses("no instance AH")
	w.ctl("d1", "push", conf, "--watch", "0")
	for _, d := range directors {
		w.end(d, "clusterd", termSignal)
		w.clusterd(d)
	}
	for _, d := range directors { // the owner first, while the backup still runs keepalived
		w.ctl(d, "take-over")
		if pids := w.running(d, "keepalived"); len(pids) > 0 {
			t.Errorf("keepalived still runs on %s: %v", d, pids)
		}
		w.ctl(d, "take-over")
	}
	w.steady(4*time.Second, "d1", vip, directors...) // longer than a master-down interval
	cancel()
	asking.Wait()
	if now := notified(); now != before {
		t.Errorf("notified during the takeover:\n%s", strings.TrimPrefix(now, before))
	}

	w.end("d1", "clusterd", termSignal)
	servedBy("d2")
	w.eventually(5*time.Second, "clusterd notifies from now on", func() string {
		if now := strings.TrimPrefix(notified(), before); !strings.Contains(now, "INSTANCE WEB STOP") ||
			!strings.Contains(now, "INSTANCE WEB MASTER") || !strings.Contains(now, `fifo INSTANCE "WEB" MASTER`) {
			return "only " + now
		}
		return ""
	})
}

// A BACKUP does not notify its state again after an upgrade in place.
func TestUpgradeOfBackupIsSilent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	calls := w.write("calls", "")
	script := w.write("notify.sh", "#!/bin/sh\necho $3 >>"+calls+"\n")
	w.check(os.Chmod(script, 0o755))
	w.form("d1")
	w.ctl("d1", "push", "--watch", "0", w.write("keepalived.conf", `vrrp_instance A {
    interface eth0
    virtual_router_id 51
    advert_int 100
    notify `+script+` root
    virtual_ipaddress {
        192.168.2.240
    }
}
`))
	once := func() string {
		if b, err := os.ReadFile(calls); string(b) != "BACKUP\n" {
			return fmt.Sprintf("notified %q, %v", b, err)
		}
		return ""
	}
	w.eventually(5*time.Second, "the start is notified", once)
	time.Sleep(time.Second) // a script that is still running is run again
	w.check(w.director("d1").Upgrade(w.ctx))
	time.Sleep(2 * time.Second)
	if wrong := once(); wrong != "" {
		t.Error(wrong)
	}
}

// A daemon that forks beside an unrelated one joins nobody, not even the command that waits for its start.
func TestUnrelatedKeepalivedIsNotJoined(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "d1")
	calls, program := w.write("calls", ""), filepath.Join(w.dir, "keepalived")
	script := w.write("notify.sh", "#!/bin/sh\necho $2 $3 >>"+calls+"\n")
	w.check(os.Chmod(script, 0o755))
	w.check(os.Symlink(w.director("d1").Clusterd, program))
	for _, n := range []string{"51", "52"} {
		conf := w.write(n+".conf", fmt.Sprintf("vrrp_instance V%[1]s {\ninterface eth0\nvirtual_router_id %[1]s\n"+
			"notify %[2]s root\nvirtual_ipaddress {\n192.168.2.%[1]s\n}\n}\n", n, script))
		w.start("d1", program, "-f", conf, "-p", conf+".pid")
		w.eventually(5*time.Second, "the start is notified", func() string {
			if b, err := os.ReadFile(calls); !strings.Contains(string(b), "V"+n+" BACKUP") {
				return fmt.Sprintf("notified %q, %v", b, err)
			}
			return ""
		})
	}
}
