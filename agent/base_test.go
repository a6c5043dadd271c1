package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/harness/testenv"
)

// Three directors push different files at once: one takes effect, the others learn that they were
// late. The same file pushed on all of them at once is no conflict.
func TestPushAtOnce(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 3)
	atOnce := func(base int64, vip func(i int) string) (good int, errs []error) {
		var wg sync.WaitGroup
		all := make([]error, len(ms))
		for i, m := range ms {
			r := request(fmt.Sprint("once ", base, i), vip(i))
			r.Base = &base
			wg.Go(func() { _, _, all[i] = m.push(t, r) })
		}
		wg.Wait()
		for _, err := range all {
			if err == nil {
				good++
			} else {
				errs = append(errs, err)
			}
		}
		return good, errs
	}
	good, errs := atOnce(0, func(i int) string { return fmt.Sprint("10.0.0.", 100+i) })
	if good != 1 || len(errs) != 2 {
		t.Fatalf("%d of 3 pushes succeeded, %v", good, errs)
	}
	for _, err := range errs {
		wantCode(t, err, api.CodeConflict, "generation 1 became active while your push was in progress. ")
		if e := api.AsError(err); !strings.Contains(e.Hint, "clusterctl diff") ||
			!strings.Contains(e.Hint, "--if-rev 1") {
			t.Errorf("hint %q", e.Hint)
		}
	}
	if good, errs := atOnce(1, func(int) string { return "10.0.0.200" }); good != 3 {
		t.Errorf("the same file on all: %v", errs)
	}
	if gens, err := ms[0].Generations(t.Context()); err != nil || len(gens) != 2 {
		t.Errorf("%+v %v, want two generations", gens, err)
	}
}

// A file that was pushed before and lacks what others pushed since is refused, until its pusher
// names what it replaces.
func TestPushOfAStaleFile(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	n := 0
	push := func(m *member, author, path, vip string, ifRev int64) error {
		n++
		r := immediate(fmt.Sprint("push ", n), vip)
		r.Author, r.Path = author, path
		if ifRev > 0 {
			r.IfRev = &ifRev
		}
		_, _, err := m.push(t, r)
		return err
	}
	want := func(what string, err error, refused bool) {
		t.Helper()
		if e := api.AsError(err); (e != nil) != refused || refused && e.Code != api.CodeConflict {
			t.Errorf("%s: %v", what, err)
		}
	}
	want("first", push(ms[0], "alice", "/a.conf", "10.0.0.1", 0), false)                // 1
	want("another file of hers", push(ms[0], "alice", "/b.conf", "10.0.0.2", 0), false) // 2
	want("her own change", push(ms[0], "alice", "/a.conf", "10.0.0.3", 0), false)       // 3
	want("bob's first", push(ms[1], "bob", "/a.conf", "10.0.0.4", 0), false)            // 4
	want("without bob's change", push(ms[0], "alice", "/a.conf", "10.0.0.5", 0), true)  // 4 stays
	want("with what is active", push(ms[0], "alice", "/a.conf", "10.0.0.4", 0), false)  // unchanged
	want("bob again", push(ms[1], "bob", "/a.conf", "10.0.0.6", 0), false)              // 5
	// 6: what alice pushed as 3
	want("a rollback by bob", push(ms[1], "bob", "", "10.0.0.3", 5), false)
	want("after the rollback nothing is lost", push(ms[0], "alice", "/a.conf", "10.0.0.7", 0), false) // 7
	// 7 stays
	want("bob lacks it", push(ms[1], "bob", "/a.conf", "10.0.0.8", 0), true)
	want("bob says that he knows", push(ms[1], "bob", "/a.conf", "10.0.0.8", 7), false) // 8
	err := push(ms[0], "alice", "/a.conf", "10.0.0.9", 0)
	wantCode(t, err, api.CodeConflict,
		"this file was last pushed as generation 7, but the cluster is now at generation 8. ")
}

// Several people are root on one host: an old file of one undoes nothing of another in silence,
// also if it was copied.
func TestPushOfAnOldFileAsRoot(t *testing.T) {
	testenv.NeedRoot(t)
	t.Parallel()
	_, ms := testCluster(t, 1)
	n := 0
	push := func(author, path, vip string) error {
		n++
		r := immediate(fmt.Sprint("push ", n), vip)
		r.Author, r.Path = author, path
		_, _, err := ms[0].push(t, r)
		return err
	}
	for _, step := range []struct{ author, path, vip, refused string }{
		{"root", "/v1.conf", "10.0.0.1", ""},
		{"root", "/v2.conf", "10.0.0.2", ""},
		{"root", "/v1.conf", "10.0.0.1", "this file was last pushed as generation 1, but the cluster is now at generation 2. "},
		{"root", "/v1.conf", "10.0.0.3", "this file was last pushed as generation 1, but the cluster is now at generation 2. "},
		{"root", "/copy.conf", "10.0.0.1", "this file is identical to generation 1, but the cluster is now at generation 2. "},
		{"root", "/v2.conf", "10.0.0.4", ""}, // 3
		{"root", "/v2.conf", "10.0.0.2", ""}, // 4: edited back
		{"alice", "/a.conf", "10.0.0.5", ""},
		{"alice", "/b.conf", "10.0.0.6", ""},
		{"alice", "/a.conf", "10.0.0.5", ""}, // hers alone
	} {
		err := push(step.author, step.path, step.vip)
		if step.refused != "" {
			wantCode(t, err, api.CodeConflict, step.refused)
			if e := api.AsError(err); strings.Contains(e.Hint,
				"clusterctl rollback --to 1") != (step.vip == "10.0.0.1") {
				t.Errorf("%+v: hint %q", step, e.Hint)
			}
		} else if err != nil {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

// Two people edit what clusterctl get has printed. The second to push learns of the first one's
// change, also if both are the same user of the same director.
func TestPushOfWhatGetPrinted(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	n := 0
	push := func(path, text string) (api.PushEvent, error) {
		n++
		r := immediate(fmt.Sprint("push ", n), "")
		r.Path, r.Main, r.Files = path, path, map[string]string{path: text}
		last, _, err := ms[0].push(t, r)
		return last, err
	}
	get := func() string {
		g, err := ms[0].Generation(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		return api.WithOrigin(g.Generation)
	}
	want := func(what string, generation int64, result string) func(api.PushEvent, error) {
		return func(last api.PushEvent, err error) {
			t.Helper()
			if err != nil || last.Generation != generation || last.Result != result {
				t.Errorf("%s: %+v %v", what, last, err)
			}
		}
	}
	one := func(text, add string) string {
		return strings.Replace(text, "10.0.0.1\n", "10.0.0.1\n"+add+"\n", 1)
	}
	want("first", 1, "active")(push("/k.conf", conf("10.0.0.1")["k.conf"]))
	a, b := get(), get()
	want("nothing edited", 1, "unchanged")(push("/a.conf", a))
	want("the first edit", 2, "active")(push("/a.conf", one(a, "10.0.0.2")))
	_, err := push("/b.conf", one(b, "10.0.0.3"))
	wantCode(t, err, api.CodeConflict, "this file was made from generation 1, but the cluster is now at generation 2. ")
	want("more edits of the first", 3, "active")(push("/a.conf", one(a, "10.0.0.2\n10.0.0.4")))
	_, err = push("/b.conf", one(b, "10.0.0.2\n10.0.0.3"))
	wantCode(t, err, api.CodeConflict, "is now at generation 3. ")
	want("with all changes of the first", 4,
		"active")(push("/b.conf", one(b, "10.0.0.3\n10.0.0.4\n10.0.0.2")))
	if text := get(); strings.Count(text, "# made from") != 1 ||
		!strings.Contains(text, "# made from generation 4 (") {
		t.Errorf("got\n%s", text)
	}
	g := cluster.Generation{Number: 9, Main: "k", Files: map[string]string{"k": "# made from generation 2\n" + get()}}
	if text := api.WithOrigin(g); strings.Count(text, "# made from") != 1 || !strings.Contains(text, "generation 9 (") {
		t.Errorf("without a hash, and with old comments, got\n%s", text)
	}
	want("got again", 4, "unchanged")(push("/b.conf", get()))
	want("got again and edited", 5, "active")(push("/b.conf", one(get(), "10.0.0.5")))
}

// Of two pushes at the same moment the loser stays refused when it is repeated, until its file has
// the winner's change or its pusher names what he replaces. It does so after a restart too.
func TestRefusedPushStaysRefused(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/b.conf", ""} {
		_, ms := testCluster(t, 1)
		n := 0
		push := func(path, vips string, base int64, change func(*api.PushRequest)) error {
			n++
			r := immediate(fmt.Sprint("push ", n), vips)
			r.Path, r.Base = path, &base
			if change != nil {
				change(&r)
			}
			_, _, err := ms[0].push(t, r)
			return err
		}
		if err := push("/a.conf", "10.0.0.1", 0, nil); err != nil {
			t.Fatal(err)
		}
		if err := push("/a.conf", "10.0.0.1\n10.0.0.2", 1, nil); err != nil {
			t.Fatal(err)
		}
		wantCode(t, push(path, "10.0.0.1\n10.0.0.3", 1, nil), api.CodeConflict,
			"generation 2 became active while your push was in progress")
		for range 2 { // clusterctl names the generation that is active when it begins
			wantCode(t, push(path, "10.0.0.1\n10.0.0.3", 2, nil), api.CodeConflict,
				"this file is still based on generation 1")
		}
		refused := func() string {
			b, err := os.ReadFile(filepath.Join(ms[0].dir, "refusals.json"))
			if err != nil {
				t.Error(err)
			}
			return string(b)
		}
		if now := refused(); strings.Count(now, "{") != 1 || !strings.Contains(now, `"base":1`) {
			t.Errorf("a restart finds %s", now)
		}
		if path != "" {
			if err := push(path, "10.0.0.1\n10.0.0.3\n10.0.0.2", 2,
				func(r *api.PushRequest) { r.ID = "merged" }); err != nil {
				t.Errorf("with the winner's change: %v", err)
			}
			if err := push("/a.conf", "10.0.0.9", 3,
				func(r *api.PushRequest) { r.IfRev = r.Base }); err != nil {
				t.Error(err)
			}
			if err := push(path, "10.0.0.1\n10.0.0.3\n10.0.0.2", 3,
				func(r *api.PushRequest) { r.ID = "merged" }); err != nil {
				t.Errorf("a repeated push does not find its first attempt: %v", err)
			}
		} else if err := push(path, "10.0.0.1\n10.0.0.3", 2,
			func(r *api.PushRequest) { r.IfRev = r.Base }); err != nil {
			t.Errorf("with --if-rev: %v", err)
		}
		if now := refused(); strings.Contains(now, "{") {
			t.Errorf("still refused: %s", now)
		}
	}
}

// A copy of an older file that nobody has pushed before would undo what others have changed since.
func TestPushOfACopy(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	push := func(m *member, id, author, path string, change ...string) error {
		r := immediate(id, "10.0.0.1")
		r.Author, r.Path = author, path
		for name, text := range r.Files {
			r.Files[name] = strings.NewReplacer(change...).Replace(text +
				"global_defs {\n smtp_connect_timeout 10\n}\n")
		}
		_, _, err := m.push(t, r)
		return err
	}
	for i, err := range []error{
		push(ms[0], "a", "alice", "/etc/k.conf"),
		push(ms[0], "b", "alice", "/etc/k.conf", "10.0.0.1", "10.0.0.7"),
	} {
		if err != nil {
			t.Fatal(i, err)
		}
	}
	wantCode(t, push(ms[1], "c", "carol", "/home/carol/k.conf", "timeout 10", "timeout 20"), api.CodeConflict,
		"this file looks like an edited copy of generation 1, but the cluster is now at generation 2")
	if err := push(ms[1], "d", "carol", "/home/carol/k.conf", "10.0.0.1", "10.0.0.7", "timeout 10",
		"timeout 20"); err != nil {
		t.Error("with alice's change:", err)
	}
}
