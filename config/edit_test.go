package config

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

var editNodes = []string{"d1", "d2"}

func serverEdit(service, server string, remove bool) ServerEdit {
	return ServerEdit{Server: netip.MustParseAddrPort(server), Remove: remove,
		Selects: func(_ *Config, v *VirtualServer) bool { return service == "" || v.Short() == service }}
}

// TestEditServer runs testdata/edit.txt. The input of a case replaces the main file. Each case also runs
// with CRLF and tabs.
//
//	file name=NAME
//	add|remove [service=NAME] server=ADDR:PORT [like=ADDR:PORT] [weight=N] [check=CHECK] [keep]
func TestEditServer(t *testing.T) {
	files := Files{}
	restyle := func(f Files) Files {
		out := Files{}
		for name, text := range f {
			out[name] = strings.NewReplacer("\n", "\r\n", "  ", "\t").Replace(text)
		}
		return out
	}
	datadriven.RunTest(t, "testdata/edit.txt", func(t *testing.T, d *datadriven.TestData) (out string) {
		name, service, server, like, weight := "k", "", "", "", 0
		if d.MaybeScanArgs(t, "name", &name); d.Input != "" {
			files = maps.Clone(files)
			files[name] = d.Input + "\n"
		}
		if d.Cmd == "file" {
			return ""
		}
		d.MaybeScanArgs(t, "service", &service)
		d.ScanArgs(t, "server", &server)
		e := serverEdit(service, server, d.Cmd == "remove")
		if d.MaybeScanArgs(t, "like", &like) {
			e.Like = netip.MustParseAddrPort(like)
		}
		if d.MaybeScanArgs(t, "weight", &weight) {
			e.Weight = &weight
		}
		d.MaybeScanArgs(t, "check", &e.Check)
		e.KeepTargets = d.HasArg("keep")
		got, err := new(Renderer).EditServer("k", files, editNodes, e)
		other, otherErr := new(Renderer).EditServer("k", restyle(files), editNodes, e)
		if fmt.Sprint(err) != fmt.Sprint(otherErr) || !maps.Equal(other.Files, restyle(got.Files)) {
			t.Errorf("%s: with CRLF and tabs: %q, %v", d.Pos, other.Files, otherErr)
		}
		if err != nil {
			return "refused: " + err.Error()
		}
		if again, err := new(Renderer).EditServer("k", got.Files, editNodes, e); err != nil || again.Changes != nil {
			t.Errorf("%s: not idempotent: %v, %v", d.Pos, again.Changes, err)
		}
		for _, name := range slices.Sorted(maps.Keys(files)) {
			if got.Files[name] != files[name] {
				out += "-- " + name + "\n" + got.Files[name]
			}
		}
		return out + strings.Join(got.Notes, "\n")
	})
}

// TestEditServerWithMemo compares edits by a Renderer whose cached services have moved with edits by a
// new one. Removing an added server must restore the text.
func TestEditServerWithMemo(t *testing.T) {
	for _, seed := range seeds(10) {
		rng, r := rand.New(rand.NewPCG(seed, 3)), &Renderer{}
		files := Files{"k": "$WAIT=5\ninclude more\n", "more": "", "part.conf": "quorum 1\n"}
		var services []string
		for i := range 8 {
			piece := memoPieces[[]int{0, 2, 3, 6, 9}[rng.IntN(5)]]
			files[[]string{"k", "more"}[rng.IntN(2)]] += fmt.Sprintf(piece, 1+i, 1, 1)
			services = append(services, fmt.Sprintf("10.0.0.%d:%s", 1+i, strings.Fields(piece)[2]))
		}
		for range 30 {
			e := serverEdit(services[rng.IntN(8)], fmt.Sprintf("10.2.0.%d:0", 1+rng.IntN(3)), rng.IntN(3) == 0)
			got, err := r.EditServer("k", files, editNodes, e)
			want, _ := new(Renderer).EditServer("k", files, editNodes, e)
			if err != nil || !maps.Equal(got.Files, want.Files) {
				t.Fatalf("seed %d: %v\n%q, want\n%q", seed, err, got.Files, want.Files)
			}
			if e.Remove = !e.Remove; e.Remove && got.Changes != nil {
				if back, err := r.EditServer("k", got.Files, editNodes, e); !maps.Equal(back.Files, files) {
					t.Fatalf("seed %d: %v\n%q, want\n%q", seed, err, back.Files, files)
				}
			}
			files = got.Files
		}
	}
}

// FuzzEditServer checks that an accepted edit has its effect in every service.
func FuzzEditServer(f *testing.F) {
	for _, piece := range memoPieces[:10] {
		f.Add(fmt.Sprintf(piece, 1, 1, 1))
	}
	f.Add("$R=real_server 10.1.0.1\nvirtual_server fwmark 1 { $R { } real_server 10.1.0.2 { PING_CHECK } }")
	f.Fuzz(func(t *testing.T, text string) {
		add := serverEdit("", "10.9.9.9:0", false)
		add.Weight = new(7)
		for _, e := range []ServerEdit{add, serverEdit("", "10.1.0.1:0", true)} {
			got, err := new(Renderer).EditServer("k", Files{"k": text}, editNodes, e)
			if err != nil {
				continue
			}
			cfg, ds := Parse("k", got.Files, Options{ConfigID: "d2"})
			for _, v := range cfg.VirtualServers {
				has := slices.ContainsFunc(v.RealServers, func(r *RealServer) bool { return r.matches(e.Server) })
				if ds.HasErrors() || has == e.Remove {
					t.Fatalf("%s in %q: %s", e.Server, got.Files, ds.Errors())
				}
			}
		}
	})
}
