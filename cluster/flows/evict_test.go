package flows

import (
	"testing"
	"time"

	"quorate/ipvs/connsync"
)

// Connections that were opened together and stay idle until their timeout are never evicted for churn, whose
// entries expire later.
func TestChurnSparesIdleConnections(t *testing.T) {
	for name, churn := range map[string]connsync.Conn{
		"DNS":       {Protocol: protocolUDP, Timeout: 300},
		"HTTP, DR":  {Protocol: 6, State: 4, Timeout: 120},
		"HTTP, NAT": {Protocol: 6, State: 5, Timeout: 120},
	} {
		table, seq := owned(t, vip), uint64(0)
		table.most = 4000
		tell := func(list []connsync.Conn) {
			seq++
			p := part{vip: vip, epoch: 1, seq: seq, count: len(list)}
			for _, c := range list {
				p.entries = connsync.AppendEntry(p.entries, entry(t, c))
			}
			apply(t, table, (&batch{from: "d1", parts: []part{p}}).encode())
		}
		idle := many(1_000_000, table.most/2, 1)
		tell(idle)
		for second := range int(idle[0].Timeout) - 1 {
			list := many(50*second, 50, churn.State)
			for k := range list {
				list[k].Protocol, list[k].Timeout = churn.Protocol, churn.Timeout
			}
			tell(list)
			apply(t, table, elapsed(time.Second).encode())
		}
		missing := 0
		for _, c := range idle {
			if table.row(entry(t, c)) == nil {
				missing++
			}
		}
		if missing > 0 || table.Full() == 0 || table.Displaced() > 0 {
			t.Errorf("%s: %d idle connections are missing after %d evictions, and %d are counted", name, missing,
				table.Full(), table.Displaced())
		}
	}
}
