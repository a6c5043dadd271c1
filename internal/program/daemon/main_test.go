package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"quorate/agent"
	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/internal/base/buildinfo"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/control"
	"quorate/node"
)

// TestMain lets the test binary be clusterd, also where clusterd starts /proc/self/exe.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "--worker=") {
		clusterctl()
		return
	}
	testscript.Main(m, map[string]func(){
		"keepalived": func() { Main(nil) },
		"clusterd":   func() { Main(nil) }, "clusterctl": clusterctl, "make-member": makeMember,
		"ask-standalone": askStandalone})
}

// askStandalone prints what clusterctl services and history are told of a clusterd with that run
// directory.
func askStandalone() {
	c := api.NewClient(filepath.Join(os.Args[1], "ctl.sock"))
	defer c.Close()
	p, err := c.Services(context.Background(), api.ServicesRequest{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, v := range p.Services {
		for _, r := range v.Servers {
			fmt.Printf("%s: %s up=%t %s\n", v.Service, r.Server, r.Up, r.Detail)
		}
	}
	var page node.ServicePage // the route that clusterctl c5548a8c falls back to
	err = c.Call(context.Background(), "POST", control.AskPath, control.Question{Services: &node.ServiceQuery{}}, &page)
	fmt.Println("ask:", len(page.Services), err)
	_, err = c.Generations(context.Background())
	fmt.Println(api.AsError(err).Message)
}

// clusterctl is what clusterd needs of it.
func clusterctl() {
	Main(func(ctx context.Context, o ClusterOptions, log *slog.Logger) error {
		cfg := agent.Config{StateDir: o.StateDir, RunDir: o.RunDir, Logger: log}
		if o.File != "" {
			cfg.Standalone = &agent.Standalone{Name: o.Name, File: o.File}
		}
		return agent.RunWorker(ctx, cfg)
	})
}

// makeMember does what clusterctl init does with a state directory.
func makeMember() {
	o := enroll.InitOptions{Name: "d1", Address: identity.WithPort("127.0.0.1"), StateDir: os.Args[1],
		Now: time.Now()}
	if _, err := enroll.Init(o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// TestMayHave: a file is read in pieces, and what is looked for may be cut in two.
func TestMayHave(t *testing.T) {
	s := settings{file: filepath.Join(t.TempDir(), "keepalived.conf")}
	if !s.mayHave("startup_script") {
		t.Error("nothing is known of a file that cannot be read")
	}
	for _, what := range []string{"startup_script", "include", "$", "other"} {
		for at := 32<<10 - 40; at < 32<<10+5; at++ {
			text := strings.Repeat("#", at) + what + strings.Repeat("#", 40<<10)
			if err := os.WriteFile(s.file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if got := s.mayHave("startup_script"); got != (what != "other") {
				t.Fatalf("%q at %d: %v", what, at, got)
			}
		}
	}
}

type testKey struct{}

// TestScripts runs clusterd as an administrator or a unit file does, as far as that needs no
// network of its own.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(e *testscript.Env) error {
			e.Values[testKey{}] = e.T()
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// need-root [PROGRAM...]
			"need-root": func(ts *testscript.TestScript, _ bool, programs []string) {
				t := ts.Value(testKey{}).(testing.TB)
				testenv.NeedRoot(t)
				testenv.Need(t, programs...)
			},
		},
		Condition: func(cond string) (bool, error) {
			return cond == "root" && os.Geteuid() == 0, nil
		},
	})
}

// A package may put clusterctl into /usr/bin and clusterd into /usr/sbin.
func TestClusterProgram(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "clusterctl"), []byte("#!/bin/sh\necho found\n"),
		0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	if out, err := os.ReadFile(clusterProgram()); err != nil || !strings.Contains(string(out), "found") {
		t.Errorf("%q, %v", out, err)
	}
}

// Who installs only one of the two programs is told, before the cluster worker cannot start.
func TestOtherBuild(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for script, want := range map[string]string{
		"echo clusterctl version " + buildinfo.Version: "",
		"echo clusterctl version 0.1": "version is 0.1, but clusterd's is " +
			buildinfo.Version,
		"echo broken; exit 3": "does not start: exit status 3 broken",
	} {
		path := filepath.Join(dir, "clusterctl")
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := otherBuild(t.Context()); fmt.Sprint(err) != "<nil>" && want == "" ||
			want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", script, err)
		}
	}
}
