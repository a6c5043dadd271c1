package push

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"golang.org/x/sys/unix"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
)

// TestRemedies prints what an operator reads of an error, by its cause.
func TestRemedies(t *testing.T) {
	finding := func(s config.Severity, code, node string) config.Diagnostic {
		return config.Diagnostic{Severity: s, Code: code, Nodes: []string{node}}
	}
	full, wrong, remark := finding(config.Error, CannotSave, "d3"), finding(config.Error, "no-such-interface", "d3"),
		finding(config.Warning, "truncated", "d1")
	p := func(n int64) *push {
		return &push{req: api.PushRequest{ID: "ABC"}, gen: cluster.Generation{Number: n}}
	}
	const asked = "the reported errors"
	failed := fmt.Errorf("%w: disk quota exceeded", cluster.ErrFailed)
	all := map[string]func() error{
		"refused-full":         func() error { return refused(nil, config.Diagnostics{remark, full}, asked) },
		"refused-full-and-bad": func() error { return refused(nil, config.Diagnostics{full, wrong}, asked) },
		"refused-bad": func() error {
			return refused(config.Diagnostics{remark}, config.Diagnostics{wrong}, asked)
		},
		"refused-strict":   func() error { return refused(nil, config.Diagnostics{remark}, "the file") },
		"before-no-quorum": func() error { return nothingChanged(cluster.ErrNoQuorum) },
		"before-time-out":  func() error { return nothingChanged(cluster.ErrTimeout) },
		"before-etcd-late": func() error {
			return nothingChanged(&cluster.StoreError{Err: cluster.ErrTimeout, Reason: "get /config/active",
				Todo: "for details: etcdctl endpoint health"})
		},
		"before-store-failed": func() error { return nothingChanged(failed) },
		"unsure-no-quorum":    func() error { return p(0).unsure(cluster.ErrTimeout) },
		"unsure-store-failed": func() error { return p(0).unsure(failed) },
		"rollout-first": func() error {
			return p(1).rolloutFailed([]rollout.Progress{{Member: "d1", Detail: "no memory", Unsaved: false}})
		},
		"rollout-later": func() error {
			return p(2).rolloutFailed([]rollout.Progress{{Member: "d1", Detail: "no memory", Unsaved: false}})
		},
		"rollout-unsaved": func() error {
			return p(2).rolloutFailed([]rollout.Progress{{Member: "d1", Detail: "no space left on device",
				Unsaved: true}})
		},
		"any-time-out":  func() error { return cluster.ErrTimeout },
		"any-not-found": func() error { return cluster.ErrNotFound },
	}
	datadriven.RunTest(t, "testdata/remedies.txt", func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd == "save" {
			out := ""
			for _, err := range []error{unix.ENOSPC, unix.EROFS, unix.EACCES, unix.EIO} {
				out += fmt.Sprintf("%v: %s\n", err, identity.Remedy(err, "/var/lib/quorate"))
			}
			return out
		}
		if d.Cmd == "anew" {
			var members int
			d.ScanArgs(t, "members", &members)
			return strings.ReplaceAll(identity.Anew(&identity.Identity{Cluster: api.ClusterInfo{Name: "lab"},
				Name: "d1", Address: "10.0.0.1:8377"}, "/var/lib/quorate", members), "; ", "\n") + "\n"
		}
		f := all[d.Cmd]
		if f == nil {
			d.Fatalf(t, "no error of that name")
		}
		delete(all, d.Cmd)
		e := api.AsError(f())
		return fmt.Sprintf("%s, exit status %d\n%s\n  %s\n", e.Code, e.Code.ExitCode(), e.Message, e.Hint)
	})
	for name := range all {
		t.Errorf("%s is not in the file", name)
	}
}
