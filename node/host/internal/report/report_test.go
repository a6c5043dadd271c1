package report

import (
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/base/fdlimit"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/notify"
	"quorate/node/host/supervisor"
	"quorate/vrrp"
)

func TestReport(t *testing.T) {
	a, b := workertest.Pair(t)
	log := &hosttest.LogBuffer{}
	r := &Reporter{log: log.Logger(), node: "lb1", worker: "vrrp", conn: a}
	for _, tt := range []struct {
		in   node.Entry
		want string
	}{
		{node.Entry{Instance: "VI_1", Event: "vrrp.master", From: "BACKUP", To: "MASTER", Reason: "master_down", Detail: "no advert"},
			`level=INFO msg="(VI_1) Entering MASTER STATE" event=vrrp.master instance=VI_1 from=BACKUP to=MASTER reason=master_down detail="no advert"`},
		{node.Entry{Instance: "VI_1", Event: "vrrp.backup", From: "INIT", To: "BACKUP"}, `msg="(VI_1) Entering BACKUP STATE (init)"`},
		{node.Entry{Instance: "VI_1", Event: "vrrp.backup", From: "MASTER", To: "BACKUP"}, `msg="(VI_1) Entering BACKUP STATE" `},
		{node.Entry{Instance: "VI_1", Event: "vrrp.fault", To: "FAULT", Warn: true}, `level=WARN msg="(VI_1) Entering FAULT STATE"`},
		{node.Entry{Instance: "chk", Event: "script.disabled", Detail: "/x: no such file", Warn: true},
			`level=WARN msg="Disabling track script chk (/x: no such file)"`},
		{node.Entry{Instance: "chk", Event: "script.down", Detail: "exit 1", Warn: true}, `level=WARN msg="VRRP_Script(chk) failed (exit 1)"`},
		{node.Entry{Instance: "VI_1", Event: "vrrp.priority", Detail: "150 -> 90: chk bad -60",
			Facts: node.Facts{Facts: vrrp.Facts{Theirs: 150, Ours: 90}}},
			`msg="(VI_1) Changing effective priority from 150 to 90"`},
		{node.Entry{Instance: "G", Event: "vrrp.group", To: "MASTER"}, `msg="VRRP_Group(G) Syncing instances to MASTER state"`},
		{node.Entry{Instance: "chk", Event: "script.up"}, `msg="VRRP_Script(chk) succeeded"`},
		{node.Entry{Instance: "tcp 10.0.0.1:80", Event: "check.down", Detail: "refused"}, `msg="(tcp 10.0.0.1:80) check.down: refused"`},
	} {
		r.Event(tt.in)
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		if last := lines[len(lines)-1]; !strings.Contains(last, tt.want) {
			t.Errorf("got  %s\nwant %s", last, tt.want)
		}
		m, err := b.Recv(t.Context())
		hosttest.Must(t, err)
		if m.Kind != supervisor.KindEntry || m.Entry.Event != tt.in.Event || m.Entry.Node != "lb1" ||
			time.Since(m.Entry.Time) > time.Minute {
			t.Errorf("sent %+v", m)
		}
	}
}

func TestTrouble(t *testing.T) {
	log := &hosttest.LogBuffer{}
	r := &Reporter{log: log.Logger()}
	one, two := errors.New("one"), errors.New("two")
	for _, err := range []error{nil, one, one, one, two, two, nil, nil, one} {
		r.SetError("socket", err)
	}
	var got []string
	for line := range strings.Lines(log.String()) {
		_, text, _ := strings.Cut(line, "msg=")
		text, _, _ = strings.Cut(text, " event=")
		got = append(got, strings.Trim(text, `"`))
	}
	want := "host.error: one|host.error: two|host.recovered: error cleared: socket|host.error: one"
	if g := strings.Join(got, "|"); g != want {
		t.Errorf("got  %s\nwant %s", g, want)
	}
	if tr := r.Conditions(); len(tr) != 1 || tr[0].Text != "one" {
		t.Errorf("troubles %v", tr)
	}
}

// TestDetails: with -D the lines around a change of state are keepalived's.
func TestDetails(t *testing.T) {
	log := &hosttest.LogBuffer{}
	r := &Reporter{log: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))}
	for _, e := range []node.Entry{
		{Instance: "V", Event: "vrrp.master", From: "BACKUP", To: "MASTER", Reason: "master-down"},
		{Instance: "V", Event: "vrrp.backup", From: "MASTER", To: "BACKUP", Reason: "higher-priority",
			Facts: node.Facts{Facts: vrrp.Facts{Ours: 100, Theirs: 150, Peer: netip.MustParseAddr("10.0.0.1")}}},
		{Instance: "V", Event: "vrrp.stop", From: "MASTER", To: "INIT", Reason: "shutdown"},
		{Instance: "G", Event: "vrrp.group", From: "MASTER", To: "BACKUP"},
	} {
		r.Event(e)
	}
	var got []string
	for line := range strings.Lines(log.String()) {
		_, text, _ := strings.Cut(line, "msg=")
		text, _, _ = strings.Cut(strings.TrimSpace(text), " event=")
		got = append(got, strings.Trim(text, `"`))
	}
	want := "(V) Receive advertisement timeout|(V) Entering MASTER STATE|(V) setting VIPs.|" +
		"(V) Master received advert from 10.0.0.1 with higher priority 150, ours 100|(V) Entering BACKUP STATE|(V) removing VIPs.|" +
		"(V) sent 0 priority|(V) Entering STOP STATE|(V) removing VIPs.|VRRP_Group(G) Syncing instances to BACKUP state"
	if g := strings.Join(got, "|"); g != want {
		t.Errorf("got  %s\nwant %s", g, want)
	}
}

// Mail that does not get out is one remark, whatever mail it is and why; it ends with the last mail
// that waits.
func TestMailTrouble(t *testing.T) {
	log := &hosttest.LogBuffer{}
	r := &Reporter{log: log.Logger()}
	r.MailResult(errors.New("mail A: refused"))
	first := r.Conditions()
	r.MailResult(errors.New("mail B: timed out"))
	if now := r.Conditions(); len(now) != 1 || !now[0].Remark || now[0].Text != first[0].Text ||
		strings.Count(log.String(), "msg=") != 1 {
		t.Errorf("%+v, then %+v\n%s", first, now, log)
	}
	r.MailResult(notify.ErrDropped)
	if now := r.Conditions(); len(now) != 0 || strings.Contains(log.String(), "delivery has resumed") {
		t.Errorf("no mail waits: %+v\n%s", now, log)
	}
}

// A notify script that the policy refuses is not broken: the remedy is the line that it lacks.
func TestNotifyRemedy(t *testing.T) {
	for why, want := range map[checker.Refusal]string{
		{}: "fix the script. clusterd does not retry the script; if it is still needed, run it by hand",
		{Line: "run /opt/told"}: "as root, " +
			"add the line \"run /opt/told\" to the policy file. clusterd does not retry the script; if it is still needed, run it by hand",
	} {
		r := &Reporter{log: (&hosttest.LogBuffer{}).Logger()}
		r.ScriptResult(notify.Notified{Instance: "VI_1", Script: "/opt/told", Detail: "no", Refusal: why, Failed: true})
		want += ". To end this message: systemctl reload clusterd"
		if now := r.Conditions(); len(now) != 1 || now[0].Todo != want {
			t.Errorf("%v: %+v, want %q", why, now, want)
		}
		if r.DropOutdated(&config.Config{}); len(r.Conditions()) > 0 {
			t.Errorf("%v: the message outlasts a reload", why)
		}
	}
}

// What is wrong with something that is not configured any more is over, in both workers.
func TestOutdated(t *testing.T) {
	r := &Reporter{log: (&hosttest.LogBuffer{}).Logger()}
	no := errors.New("/etc/quorate/policy does not allow a pushed configuration to do that")
	for _, key := range []string{"notify_fifo /a", "notify_fifo /b", "notify_fifo_script for /b",
		"track_file x", "track_file y", "init_file of track_file x", "firewall"} {
		r.SetError(key, no)
	}
	r.ScriptResult(notify.Notified{Instance: "tcp 10.0.0.1:80", Script: "/opt/told", Detail: "exit 1",
		Failed: true})
	cfg := &config.Config{TrackFiles: []*config.TrackFile{{Name: "y"}}}
	cfg.Global.LVSNotifyFifo.Path.V = "/b"
	r.DropOutdated(cfg)
	if got := slices.Sorted(maps.Keys(r.open)); !slices.Equal(got,
		[]string{"firewall", "notify_fifo /b", "track_file y"}) {
		t.Errorf("left: %q", got)
	}
}

// What is over is not told as if it still were so.
func TestOverIsPast(t *testing.T) {
	log := &hosttest.LogBuffer{}
	r := &Reporter{log: log.Logger()}
	r.Track([]node.Condition{{Kind: node.EventVRRPWaits, Subject: "VI_1", Reported: true,
		Text: "192.0.2.1 stays owner for now"}})
	r.Track(nil)
	const want = `vrrp.waits: resolved after \S+: 192.0.2.1 stays owner for now`
	if !regexp.MustCompile(want).MatchString(log.String()) {
		t.Errorf("%s\nwant %q", log, want)
	}
}

func TestRemediesWithoutDescriptors(t *testing.T) {
	r := New(slog.New(slog.DiscardHandler), "d1", "vrrp", nil)
	r.SetError("checkpoint", os.NewSyscallError("open", syscall.EMFILE))
	r.ScriptResult(notify.Notified{Instance: "VI_1", Script: "/x", Failed: true,
		Refusal: checker.Refusal{Obstacle: checker.Obstacle(fdlimit.Of(syscall.EMFILE))}})
	all := r.Conditions()
	unhelpful := func(c node.Condition) bool { return !strings.Contains(c.Todo, "prlimit") }
	if len(all) != 2 || slices.ContainsFunc(all, unhelpful) {
		t.Errorf("%+v", all)
	}
}
