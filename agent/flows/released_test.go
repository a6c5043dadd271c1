package flows

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"quorate/cluster/flows"
	"quorate/internal/harness/compat/stored"
	"quorate/internal/harness/testenv"
	"quorate/ipvs/connsync"
)

// The file is dated at the start of the virtual clock, and has timeouts of 300 to 600 seconds.
func TestReleasedTemplates(t *testing.T) {
	testenv.Heavy(t)
	stored.Each(t, func(t *testing.T, a stored.Archive) {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Minute)
			s := templates{file: a.Path("d1/templates"), log: slog.New(slog.NewTextHandler(t.Output(), nil))}
			table := s.begin(1)
			var got []string
			for p := (flows.Place{}); !p.Done(); {
				table.Walk(&p, table.Len()+1, func(e connsync.Entry) {
					c := e.Conn()
					got = append(got, fmt.Sprintf("%ds protocol %d flags %#x state %d mark %d %v %v %v %q", c.Timeout,
						c.Protocol, uint32(c.Flags), c.State, c.Mark, c.Client, c.Virtual, c.Server, c.Options))
				})
			}
			want := []string{
				`240s protocol 6 flags 0x1003 state 1 mark 0 198.51.100.1:0 192.0.2.100:80 192.0.2.81:80 ""`,
				`340s protocol 6 flags 0x1000 state 0 mark 0 [2001:db8:1::1]:0 [2001:db8::100]:443 [2001:db8::81]:8443 ""`,
				`440s protocol 0 flags 0x1002 state 0 mark 7 198.51.100.0:0 0.0.0.7:0 192.0.2.82:0 ""`,
				`540s protocol 17 flags 0x1000 state 0 mark 0 198.51.100.2:0 192.0.2.100:5060 192.0.2.82:5060 ` +
					`"\x02\x04call\x03\x03sip"`,
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("got  %q\nwant %q", got, want)
			}
		})
	})
}
