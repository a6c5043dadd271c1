package connsync_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"github.com/google/gopacket/pcapgo"

	"quorate/internal/harness/testenv"
	"quorate/ipvs/connsync"
)

// messages returns what is in the datagrams of a capture.
func messages(t testing.TB, file string) (list [][]byte) {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", file))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	r, err := pcapgo.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for p := range gopacket.NewPacketSource(r, r.LinkType()).Packets() {
		if u, ok := p.Layer(layers.LayerTypeUDP).(*layers.UDP); ok {
			list = append(list, u.Payload)
		}
	}
	if len(list) == 0 {
		t.Fatalf("%s has no datagrams", file)
	}
	return list
}

// describe writes a connection in one line.
func describe(c connsync.Conn) string {
	s := fmt.Sprintf("protocol %d state %d flags %#x  %v -> %v -> %v  timeout %d", c.Protocol, c.State,
		c.Flags,
		c.Client, c.Virtual, c.Server, c.Timeout)
	if c.Mark != 0 {
		s += fmt.Sprintf(" mark %d", c.Mark)
	}
	if len(c.Options) > 0 {
		s += fmt.Sprintf(" options %x", c.Options)
	}
	return s
}

// rewrite reads a message field by field and writes it again.
func rewrite(b []byte) ([]byte, []connsync.Conn, error) {
	m, err := connsync.Open(b)
	if err != nil {
		return nil, nil, err
	}
	w, conns := connsync.Writer{ID: m.ID}, []connsync.Conn(nil)
	for e := m.Next(); e != nil; e = m.Next() {
		c := e.Conn()
		again, err := c.Entry()
		if err != nil {
			return nil, conns, err
		}
		if !w.Add(again) {
			return nil, conns, errors.New("no room")
		}
		conns = append(conns, c)
	}
	return w.Message(), conns, m.Err()
}

// TestCaptures reads what kernels have sent, and writes the same again.
func TestCaptures(t *testing.T) {
	datadriven.RunTest(t, "testdata/captures.txt", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		for _, b := range messages(t, d.Cmd+".pcap") {
			again, conns, err := rewrite(b)
			if err != nil {
				fmt.Fprintln(&out, "error:", err)
				continue
			}
			if !bytes.Equal(b, again) {
				t.Errorf("%s: written again\n%x\nis\n%x", d.Cmd, b, again)
			}
			fmt.Fprintf(&out, "%d bytes, syncid %d\n", len(b), b[1])
			for k, c := range conns {
				if same := k > 0 && describe(conns[k-1]) == describe(c); !same {
					fmt.Fprintln(&out, " ", describe(c))
				}
			}
		}
		return out.String()
	})
}

// TestWireshark has the same read by somebody else's decoder. It knows no options.
func TestWireshark(t *testing.T) {
	testenv.Need(t, "tshark")
	files, err := filepath.Glob("testdata/*.pcap")
	if err != nil {
		t.Fatal(err)
	}
	fields := []string{"proto", "cport", "vport", "dport", "state", "flags.v1", "fwmark", "timeout", "caddr",
		"vaddr", "daddr", "caddr6", "vaddr6", "daddr6"}
	read := 0
	for _, file := range files {
		if strings.Contains(file, "options") || strings.Contains(file, "version0") {
			continue
		}
		args := []string{"-r", file, "-d", "udp.port==8848,ipvs", "-T", "fields", "-E", "separator=;"}
		for _, f := range fields {
			args = append(args, "-e", "ipvs."+f)
		}
		out, err := exec.Command("tshark", args...).Output()
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		for k, b := range messages(t, filepath.Base(file)) {
			want := make([][]string, len(fields))
			m, err := connsync.Open(b)
			for e := m.Next(); e != nil; e = m.Next() {
				for at, v := range shown(e) {
					if v != "" {
						want[at] = append(want[at], v)
					}
				}
				read++
			}
			var all []string
			for _, w := range want {
				all = append(all, strings.Join(w, ","))
			}
			if got := strings.Join(all, ";"); err != nil || m.Err() != nil || got != lines[k] {
				t.Errorf("%s: message %d is read as\n%s\n%v\ntshark reads\n%s", file, k, got,
					errors.Join(err, m.Err()), lines[k])
			}
		}
	}
	t.Logf("%d connections", read)
}

// shown is a connection as tshark shows its fields.
func shown(e connsync.Entry) []string {
	hex := func(v uint32) string { return fmt.Sprintf("0x%08x", v) }
	c := e.Conn()
	s := []string{fmt.Sprintf("0x%02x", c.Protocol), fmt.Sprint(c.Client.Port()),
		fmt.Sprint(c.Virtual.Port()),
		fmt.Sprint(c.Server.Port()), fmt.Sprintf("0x%04x", c.State), hex(uint32(c.Flags)), hex(c.Mark),
		fmt.Sprint(c.Timeout)}
	addrs := []string{c.Client.Addr().String(), c.Virtual.Addr().String(), c.Server.Addr().String()}
	if e.Is6() {
		return append(append(s, "", "", ""), addrs...)
	}
	return append(append(s, addrs...), "", "", "")
}
