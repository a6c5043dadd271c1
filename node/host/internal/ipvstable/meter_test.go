package ipvstable

import (
	"testing"
	"time"

	"quorate/ipvs"
)

func TestMeter(t *testing.T) {
	var m meter
	key, now := ipvs.Key{FWMark: 7}, time.Now()
	traffic := func(conns, bytes uint64) ipvs.Traffic { return ipvs.Traffic{Conns: conns, BytesIn: bytes} }
	for i, c := range []struct {
		name           string
		counters, want ipvs.Traffic
	}{
		{"counted before the worker started", traffic(5, 9000), traffic(0, 0)},
		{"increase", traffic(8, 9500), traffic(3, 500)},
		{"idle", traffic(8, 9500), traffic(0, 0)},
		{"reset", traffic(20, 700), traffic(20, 700)},
		{"only one counter wraps", traffic(2, 800), traffic(2, 100)},
		{"deleted", traffic(0, 0), traffic(0, 0)},
		{"added again", traffic(30, 900), traffic(30, 900)},
	} {
		var table []ipvs.Service
		if c.name != "deleted" {
			table = []ipvs.Service{{Key: key, Stats: &ipvs.Stats{Traffic: c.counters}}}
		}
		now = now.Add(time.Second)
		r := m.update(now, table)
		got, listed := r.Traffic[key]
		if got != c.want || listed != (c.want != ipvs.Traffic{}) || (r.Elapsed == time.Second) != (i > 0) {
			t.Errorf("%s: got %+v, want %+v", c.name, r, c.want)
		}
	}
}
