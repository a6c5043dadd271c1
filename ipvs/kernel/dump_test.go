package kernel

import (
	"fmt"
	"testing"

	"quorate/ipvs"
)

// TestEntryOf reads lines as /proc/net/ip_vs_conn has them.
func TestEntryOf(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"TCP 0A09000A C4BE 0A090064 0050 0A01000C 0050 ESTABLISHED     899",
			"6 1 0x0 10.9.0.10:50366 10.9.0.100:80 10.1.0.12:80 899"},
		{"TCP 0A09000A C4BE 0A090064 0050 0A01000C 0050 TIME_WAIT         0",
			"6 5 0x100 10.9.0.10:50366 10.9.0.100:80 10.1.0.12:80 1"},
		{"UDP 0A09000A C4BE 0A090064 0035 0A01000C 0035 UDP             300",
			"17 0 0x100 10.9.0.10:50366 10.9.0.100:53 10.1.0.12:53 300"},
		{"SCTP 0A09000A C4BE 0A090064 0035 0A01000C 0035 S-SENT         300",
			"132 9 0x100 10.9.0.10:50366 10.9.0.100:53 10.1.0.12:53 300"},
		{"TCP 0A09000A 0000 0A090064 0050 0A01000C 0050 ASSURED         300",
			"6 1 0x1000 10.9.0.10:0 10.9.0.100:80 10.1.0.12:80 300"},
		{"IP  0A09000A 0000 00000007 0000 0A01000C 0000 NONE            300",
			"0 0 0x1000 10.9.0.10:0 0.0.0.7:0 10.1.0.12:0 300"},
		{"TCP fd00:0009:0000:0000:0000:0000:0000:0010 C4BE fd00:0009:0000:0000:0000:0000:0000:0100 0050 " +
			"fd00:0001:0000:0000:0000:0000:0000:0011 0050 CLOSE_WAIT       60",
			"6 7 0x100 [fd00:9::10]:50366 [fd00:9::100]:80 [fd00:1::11]:80 60"},
		{"UDP 0A09000A 0000 0A090064 13C4 0A01000C 13C4 ASSURED         300 sip 1-234@10.9.0.10", ""},
		{"ESP 0A09000A 0000 0A090064 0000 0A01000C 0000 ERR!            300", ""},
		{"TCP 0A09000A C4BE 0A090064 0050 0A01000C 0050 NEWSTATE        300", ""},
	} {
		conn, ok := ipvs.ParseConn([]byte(c.line))
		if !ok {
			t.Errorf("%s: cannot be read", c.line)
		}
		e, ok := EntryOf(conn)
		got := ""
		if ok {
			got = fmt.Sprintf("%d %d %#x %v %v %v %d", e.Protocol(), e.State(), uint32(e.Flags()), e.Client(),
				e.Virtual(), e.Server(), e.Timeout())
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.line, got, c.want)
		}
	}
}
