package config

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"quorate/internal/harness/testenv"
)

// memoPieces are what TestMemo makes files of: blocks that depend on nothing, and such as depend on
// what stands elsewhere.
var memoPieces = []string{
	"virtual_server 10.0.0.%d 80 {\n  lb_algo wlc\n  lb_kind DR\n  protocol TCP\n  real_server 10.1.0.%d 80 {\n    weight %d\n    TCP_CHECK {\n      connect_timeout 3\n    }\n  }\n}\n",
	"virtual_server 10.0.0.%d 81 {\r\n  lb_algo wlc\r\n  lb_kind NAT\r\n  protocol TCP\r\n  real_server 10.1.0.%d 80 {\r\n    weight %d\r\n  }\r\n}\r\n",
	"virtual_server 10.0.0.%d 82 { # a \"comment\"\n  quorum_up \"/bin/up a b\"\n  quorum 1\n  real_server 10.1.0.%d 80 {\n    SSL_GET {\n      url {\n        path \"/%d\"\n      }\n    }\n  }\n}\n",
	"virtual_server 10.0.0.%d 83 {\n  protocol TCP\n  delay_loop $WAIT\n  real_server 10.1.0.%d 80 {\n    weight %d\n  }\n}\n",
	"virtual_server 10.0.0.%d 84 {\n  protocol TCP\n  real_server 10.1.0.%d 80 {\n    FILE_CHECK {\n      track_file load\n      weight %d\n    }\n  }\n}\n",
	"virtual_server 10.0.0.%d 85 {\n  protocol TCP\n  lb_algo wlc\n  lb_kind TUN\n  real_server 2001:db8::%d 80 {\n    weight %d\n  }\n}\n",
	"virtual_server 10.0.0.%d 86 {\n  protocol TCP\n  include part.conf\n  real_server 10.1.0.%d 80 {\n    weight %d\n    @d2 weight 9\n  }\n}\n",
	"virtual_server 10.0.0.%d 87 {\n  protocol TCP\n  quorum 2\n  quorum 3\n  real_server 10.1.0.%d 80 {\n    weight %d extra\n    MISC_CHECK {\n      misc_path /bin/true\n    }\n  }\n}\n",
	"virtual_server group web%d {\n  protocol TCP\n  lb_algo wlc\n  lb_kind DR\n  real_server 10.0.0.%d 80 {\n    weight %d\n  }\n}\n",
	"virtual_server 10.0.0.%d 88 {\nprotocol TCP\nreal_server 10.1.0.%d 80 {\nweight %d\n}\n}\n",
	"vrrp_instance VI_%d {\n  interface eth0\n  virtual_router_id %d\n  priority %d\n  virtual_ipaddress {\n    10.0.0.1\n  }\n}\n",
	"virtual_server_group web%d {\n  10.9.0.%d 80\n  10.9.1.%d 80\n}\n",
	"global_defs {\n  router_id r%d\n  checker_log_all_failures\n  # %d %d\n}\n",
	"SSL {\n  password secret%d\n  # %d %d\n}\n",
	"track_file load {\n  file /tmp/%d\n  weight %d\n  # %d\n}\n",
	"$WAIT=%d\n# %d %d\n",
	"global_defs {\n  lvs_sync_daemon eth%d\n  # %d %d\n}\n",
	"include more.conf\n# %d %d %d\n",
	"virtual_server 10.0.0.%d 89 {\n  protocol TCP\n  real_server 10.1.0.%d 80 {\n    weight %d\n  }\n",
	"}\n# %d %d %d\n",
	"vrrp_script x%d\n# %d %d\n",
}

// TestMemo edits files at random: a reading that goes on from the one before must say the same,
// line by line, as one that does not, and give the same tree.
func TestMemo(t *testing.T) {
	testenv.Heavy(t)
	hits, clean := 0, 0
	for _, seed := range seeds(40) {
		rng := rand.New(rand.NewPCG(seed, 1))
		piece := func(kinds int) string {
			return fmt.Sprintf(memoPieces[rng.IntN(kinds)], 1+rng.IntN(50), 1+rng.IntN(9), 1+rng.IntN(9))
		}
		list := []string{"$WAIT=5\n"}
		for range 12 {
			list = append(list, piece(3))
		}
		src := Files{"part.conf": "quorum 1\n", "more.conf": piece(3)}
		memo, outlines, running := &Memo{}, &Memo{}, &Config{}
		for range 40 {
			before, others := slices.Clone(list), maps.Clone(src)
			switch at := 1 + rng.IntN(len(list)-1); rng.IntN(10) {
			case 0, 1:
				list = slices.Insert(list, at, piece(len(memoPieces)))
			case 2:
				if len(list) > 3 {
					list = slices.Delete(list, at, at+1)
				}
			case 3:
				other := 1 + rng.IntN(len(list)-1)
				list[at], list[other] = list[other], list[at]
			case 4: // a line is lost, or comes twice
				lines := strings.SplitAfter(list[at], "\n")
				k := rng.IntN(len(lines))
				list[at] = strings.Join(slices.Concat(lines[:k], lines[min(k+1, len(lines)):],
					lines[k:k+rng.IntN(2)]), "")
			case 5:
				src["more.conf"] = piece(4)
			case 6:
				src["part.conf"] = fmt.Sprintf("quorum %d\n", 1+rng.IntN(2))
			case 8: // a duplicate, with the same text or another
				list = slices.Insert(list, 1+rng.IntN(len(list)), strings.Replace(list[at], "\n", "\n\n", rng.IntN(2)))
			case 9: // findings about the file as a whole
				list[at] = strings.Replace(list[at], "\n",
					[]string{"\n# a\rb\n", "\nvirtualhost <%a\n", "\n# {{\n"}[rng.IntN(3)], 1)
			case 7:
				list[0] = fmt.Sprintf("$WAIT=%d\n", 1+rng.IntN(9))
			}
			src["k"] = strings.Join(list, "")
			old := *memo
			got, found := Parse("k", src, Options{ConfigID: "d1", Memo: memo})
			runtime.KeepAlive(running) // or its services would be forgotten
			want, ds := Parse("k", src, Options{ConfigID: "d1"})
			if said, should := found.Text(src), ds.Text(src); said != should {
				t.Fatalf("seed %d: findings\n%s\nbut without a memo\n%s\nof\n%s", seed, said, should,
					numbered(src["k"]))
			}
			if ds.HasErrors() {
				list, src = before, others
				if reflect.ValueOf(old.blocks).Pointer() != reflect.ValueOf(memo.blocks).Pointer() {
					t.Fatalf("seed %d: a file that is refused changed what is known", seed)
				}
				continue
			}
			if a, b := withoutPlaces(got), withoutPlaces(want); a != b {
				t.Fatalf("seed %d: the tree is\n%s\nbut without a memo\n%s\nof\n%s", seed, a, b,
					numbered(src["k"]))
			}
			if !reflect.DeepEqual(got.Programs(), want.Programs()) ||
				!reflect.DeepEqual(got.Instances, want.Instances) {
				t.Fatalf("seed %d: programs or instances differ:\n%v\n%v", seed, got.Programs(),
					want.Programs())
			}
			for _, id := range []string{"d1", "d2"} {
				full, should := Parse("k", src, Options{ConfigID: id, NoServices: true})
				outline, ds := Parse("k", src, Options{ConfigID: id, Outline: true, Memo: outlines})
				if full.services, outline.services = (programs{}), (programs{}); ds.HasErrors() != should.HasErrors() ||
					!reflect.DeepEqual(outline, full) { // a misplaced @d2 line is an error for d2 alone
					t.Fatalf("seed %d: the outline for %s differs: %s\n%s", seed, id, ds.Text(src), numbered(src["k"]))
				}
			}
			running, clean = got, clean+1
			for _, v := range got.VirtualServers {
				for _, k := range old.blocks {
					if k.service.Value() == v {
						hits++
					}
				}
			}
		}
	}
	if clean < 160 || hits < 5*clean {
		t.Errorf("%d files were read without error, and %d services taken over", clean, hits)
	}
}

// withoutPlaces is a tree without the positions in services.
func withoutPlaces(cfg *Config) string {
	var b strings.Builder
	for _, v := range cfg.VirtualServers {
		dumpValue(&b, "", "virtual_server", reflect.ValueOf(*v))
	}
	services := places0(b.String())
	rest := *cfg
	rest.VirtualServers = nil
	return services + dump(&rest)
}

func numbered(text string) string {
	var b strings.Builder
	for i, line := range strings.Split(text, "\n") {
		fmt.Fprintf(&b, "%3d %q\n", i+1, line)
	}
	return b.String()
}

// TestMemoLetsGo: a tree that is run for months does not keep the text that it was read from.
func TestMemoLetsGo(t *testing.T) {
	read := 0
	texts := corpus(t)
	texts["shared checks"] = checkedTwice("TCP_CHECK {;}")["k"]
	for _, text := range texts {
		memo := &Memo{}
		data := []byte(text + strings.Repeat("# no part of the tree\n", 50))
		held := weak.Make(&data[0])
		cfg, ds := Parse("k", single(data), Options{ConfigID: "d1", Memo: memo, ShareChecks: true})
		if data = nil; ds.HasErrors() {
			continue
		}
		read++
		if runtime.GC(); held.Value() != nil {
			t.Errorf("the text is still there:\n%s", numbered(text))
		}
		runtime.KeepAlive(cfg)
		runtime.KeepAlive(memo)
	}
	if read < 20 {
		t.Errorf("only %d files were read", read)
	}
}

// single is a source of one file.
type single []byte

func (s single) ReadFile(string) ([]byte, error) { return s, nil }

func (s single) Glob(string) ([]string, error) { return nil, nil }
