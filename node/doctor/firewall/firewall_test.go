package firewall

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestGolden sends packets through rules. "rules nft=FILE" and "rules program=iptables" load some;
// "packets" has one a line: HOOK and KEY=VALUE.
func TestGolden(t *testing.T) {
	datadriven.Walk(t, "testdata/rules", func(t *testing.T, path string) {
		var dumps []Dump
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "rules" {
				var file, program string
				if d.MaybeScanArgs(t, "nft", &file); file != "" {
					b, err := os.ReadFile("testdata/" + file)
					if err != nil {
						d.Fatalf(t, "%v", err)
					}
					dumps = append(dumps, Dump{"nft", string(b)})
					return ""
				}
				d.ScanArgs(t, "program", &program)
				dumps = append(dumps, Dump{program, d.Input})
				return ""
			}
			s, err := Parse(dumps)
			if err != nil {
				return err.Error()
			}
			var b strings.Builder
			for line := range strings.Lines(d.Input) {
				p := packet(t, strings.Fields(line))
				b.WriteString(strings.TrimSpace(line))
				drops := s.Follow(p, nil).Drops
				if len(drops) == 0 {
					b.WriteString(": passes\n")
				}
				for _, x := range drops {
					command, last := x.Allow(p)
					fmt.Fprintf(&b, ": dropped by %s %s %s, %s\n    %s\n", x.Family, x.Table, x.Chain, x.Rule,
						command)
					if last != "" {
						fmt.Fprintf(&b, "    %s\n", last)
					}
				}
			}
			return b.String()
		})
	})
}

func packet(t *testing.T, words []string) Packet {
	t.Helper()
	p := Packet{Hook: Hook(words[0]), State: "new"}
	for _, w := range words[1:] {
		key, v, _ := strings.Cut(w, "=")
		n, _ := strconv.Atoi(v)
		switch key {
		case "in":
			p.In = v
		case "out":
			p.Out = v
		case "src":
			p.Src = netip.MustParseAddr(v)
		case "dst":
			p.Dst = netip.MustParseAddr(v)
		case "proto":
			p.Proto = n
		case "sport":
			p.SPort = n
		case "dport":
			p.DPort = n
		case "flags":
			p.Flags = v
		case "state":
			p.State = v
		default:
			t.Fatalf("no such part of a packet: %s", w)
		}
	}
	return p
}

// FuzzParse: what a program prints never ends this one.
func FuzzParse(f *testing.F) {
	b, err := os.ReadFile("testdata/strict.json")
	if err != nil {
		f.Fatal(err)
	}
	f.Add("nft", string(b))
	f.Add("iptables", "*filter\n:INPUT DROP [0:0]\n-A INPUT -i eth0 ! -p tcp -m comment --comment \"a \\\" b\" -j X\n")
	f.Fuzz(func(_ *testing.T, program, text string) {
		s, err := Parse([]Dump{{program, text}})
		if err != nil {
			return
		}
		for _, h := range []Hook{Input, Output, Forward} {
			p := Packet{Hook: h, In: "eth0", Dst: netip.MustParseAddr("224.0.0.18"), Proto: 112, State: "new"}
			for _, d := range s.Follow(p, nil).Drops {
				d.Allow(p)
			}
		}
	})
}
