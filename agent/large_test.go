package agent

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/agent/backup"
	"quorate/agent/enroll"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// largeRequest has one file of about 11 KiB for each service, so 1,500 make more than 16 MiB.
func largeRequest(id string, services int) api.PushRequest {
	r := request(id, "192.0.2.1")
	notes := strings.Repeat("# "+strings.Repeat("history ", 120)+"\n", 12)
	for i := range services {
		name := fmt.Sprintf("services/%d.conf", i)
		r.Files["k.conf"] += "include " + name + "\n"
		r.Files[name] = notes + fmt.Sprintf("virtual_server 192.0.2.1 %d {\n lb_algo rr\n lb_kind DR\n protocol TCP\n"+
			" real_server 192.0.2.2 %[1]d {\n TCP_CHECK { }\n }\n}\n", 10000+i)
	}
	return r
}

func schemaVersion(t *testing.T, m *member) (version string, b *backup.Backup) {
	t.Helper()
	lines, err := m.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer lines.Close()
	var file bytes.Buffer
	if _, err := backup.Seal(&file, lines, "passphrase"); err != nil {
		t.Fatal(err)
	}
	if b, err = backup.Open(&file, "passphrase"); err != nil {
		t.Fatal(err)
	}
	for _, kv := range b.KVs {
		if kv.Key == rules.KeyVersion {
			version = string(kv.Value)
		}
	}
	return version, b
}

// A large configuration goes through push, the store, get, a backup and a restore.
func TestLargeConfiguration(t *testing.T) {
	testenv.Slow(t)
	ms := realCluster(t, 2)
	r := largeRequest("large", 1500)
	if _, steps, err := ms[1].push(t, r); err != nil {
		t.Fatal(err, steps)
	}
	version, b := schemaVersion(t, ms[0])
	for _, m := range ms {
		m.stop()
	}
	dir := filepath.Join(t.TempDir(), "d1")
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t), StateDir: dir,
		Now: time.Now(), Backup: b}); err != nil {
		t.Fatal(err)
	}
	restored := startMember(t, nil, dir, nil)
	poll.Eventually(t, "the restored cluster has the files", func() error {
		g, err := restored.Generation(t.Context(), 0)
		if err == nil && (!maps.Equal(g.Files, r.Files) || g.Size() <= cluster.MaxFileBytes) {
			err = fmt.Errorf("%d files with %d bytes", len(g.Files), g.Size())
		}
		return err
	})
	if after, _ := schemaVersion(t, restored); version != "6" || after != "6" {
		t.Errorf("schema version %s after the push and %s after the restore", version, after)
	}
}

// Files of more than 256 KiB travel compressed, to the API and between the members.
func TestBundledConfiguration(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	r := largeRequest("bundled", 25)
	if api.Bundle(cluster.Generation{Main: r.Main, Files: r.Files}) == nil {
		t.Fatal("the files are too small")
	}
	if _, steps, err := ms[1].push(t, r); err != nil {
		t.Fatal(err, steps)
	}
	if g, err := ms[0].Generation(t.Context(), 0); err != nil || !maps.Equal(g.Files, r.Files) {
		t.Errorf("%d files, %v", len(g.Files), err)
	}
}

func TestTooLargeChangesNothing(t *testing.T) {
	testenv.Slow(t)
	st, ms := testCluster(t, 3)
	ms[2].stop()
	_, _, err := ms[0].push(t, largeRequest("member down", 1500))
	wantCode(t, err, api.CodeConflict, "down or too old: d3")

	r := request("too large", "192.0.2.1")
	r.Files["more"] = strings.Repeat("\n", cluster.MaxGenerationBytes)
	_, _, err = ms[0].push(t, r)
	wantCode(t, err, api.CodeInvalid, "the limit is 64 MiB")

	var noise strings.Builder
	for noise.Len() < 2*api.MaxBundle {
		noise.WriteString(rand.Text())
	}
	r.Files["more"] = noise.String()
	_, _, err = ms[0].push(t, r)
	wantCode(t, err, api.CodeInvalid, "after compression; the limit is 11 MiB")

	store := &memReplica{s: st}
	kv, _ := cluster.LocalKey(store, rules.KeyVersion)
	if _, pushed := cluster.LocalKey(store, cluster.KeyActive); pushed || rules.VersionOf(kv) != rules.Baseline {
		t.Errorf("pushed: %t, schema version %s", pushed, kv.Value)
	}
}

// The API converts files and refuses typographic quotes for clients that do not.
func TestPushDecodesFiles(t *testing.T) {
	_, ms := testCluster(t, 3)
	r := request("bom", "192.0.2.1")
	want := r.Files["k.conf"]
	r.Files["k.conf"] = "\ufeff" + strings.ReplaceAll(want, "\n", "\r")
	if _, steps, err := ms[0].push(t, r); err != nil {
		t.Fatal(err, steps)
	}
	if g, err := ms[0].Generation(t.Context(), 0); err != nil || g.Files["k.conf"] != want {
		t.Errorf("stored %q, %v", g.Files["k.conf"], err)
	}
	r = request("quotes", "192.0.2.1")
	r.Files["k.conf"] += "global_defs { router_id “lb” }\n"
	_, _, err := ms[0].push(t, r)
	wantCode(t, err, api.CodeInvalid, "1 error")
}
