package traffic

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/stream"
	"quorate/ipvs"
)

const web = "tcp 192.0.2.80:443"

// at returns a time in seconds after a full minute.
func at(seconds int) time.Time { return time.Unix(1800000000+int64(seconds), 0) }

// span is a run of consecutive samples, each with a rate of connections.
type span struct {
	node          string
	start, length int // seconds
	rates         []int
}

func historyOf(t testing.TB, spans ...span) *history {
	h := &history{}
	for run, p := range spans {
		for i, rate := range p.rates {
			services := map[string]ipvs.Traffic{}
			if rate > 0 {
				services[web] = ipvs.Traffic{Conns: uint64(rate * p.length)}
			}
			s := newSample(time.Duration(p.length)*time.Second, services)
			s.Node, s.Run, s.Seq = p.node, uint64(run), uint64(i+1)
			if err := h.add(at(p.start+(i+1)*p.length), s); err != nil {
				t.Fatal(err)
			}
		}
	}
	return h
}

// lastMinute prints the end of a graph.
func lastMinute(h *history, now time.Time) string {
	var out []string
	for _, v := range h.merge(now, []string{web}).Services[web].Conns[points-6:] {
		if v == nil {
			out = append(out, "-")
		} else {
			out = append(out, fmt.Sprintf("%.3g", *v))
		}
	}
	return strings.Join(out, " ")
}

func TestMerge(t *testing.T) {
	every10 := func(node string, start int, rates ...int) span { return span{node, start, 10, rates} }
	idle := every10("d2", 0, 0, 0, 0, 0, 0, 0)
	for _, c := range []struct {
		name, want string
		spans      []span
	}{
		{"no samples", "- - - - - -", nil},
		{"idle", "0 0 0 0 0 0", []span{idle}},
		{"started late", "- - 8 8 8 8", []span{every10("d1", 23, 8, 8, 8, 8)}},
		{"failover", "8 8 8 8 8 8", []span{every10("d1", 0, 8, 8, 3, 0, 0, 0), every10("d2", 0, 0, 0, 5, 8, 8, 8)}},
		{"unaligned directors", "8 8 8 8 8 8", []span{every10("d1", -6, 3, 3, 3, 3, 3, 3, 3),
			every10("d2", 0, 5, 5, 5, 5, 5, 5)}},
		{"dead owner", "8 8 - - 8 8", []span{every10("d1", 0, 8, 8), every10("d2", 0, 0, 0, 0, 5, 8, 8)}},
		{"dead backup", "8 8 8 8 8 8", []span{every10("d1", 0, 8, 8, 8, 8, 8, 8), every10("d2", 0, 0, 0)}},
		{"outage", "8 - - 0 0 0", []span{every10("d1", 0, 8), idle}},
		{"last sample not copied yet", "8 8 8 8 8 -", []span{every10("d1", 0, 8, 8, 8, 8, 8), idle}},
		{"upgraded owner", "8 - - - 8 8", []span{every10("d1", 0, 8), every10("d1", 40, 8, 8), idle}},
		{"rebooted owner", "8 - - 7 8 8", []span{every10("d1", 0, 8), every10("d1", 40, 8, 8),
			every10("d2", 0, 0, 0, 7, 7, 0, 0)}},
		{"large table", "8 8 8 8 8 8", []span{{"d1", 0, 60, []int{8}}}},
	} {
		if got := lastMinute(historyOf(t, c.spans...), at(65)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestCopyIgnoresClocksAndDuplicates(t *testing.T) {
	from, to := historyOf(t, span{"d1", 0, 10, []int{1, 2, 3, 4, 5, 6}}), &history{}
	now := at(65).Add(-26 * time.Hour)
	for range 2 {
		if err := to.add(now, from.after(at(65), nil).Samples...); err != nil {
			t.Fatal(err)
		}
	}
	if got := lastMinute(to, now); got != "1 2 3 4 5 6" {
		t.Errorf("the copy has %s", got)
	}
	if b := from.after(at(65), to.cursor()); len(b.Samples) > 0 {
		t.Errorf("sent again: %v", b)
	}
}

func busyServices(n int) map[string]ipvs.Traffic {
	services := map[string]ipvs.Traffic{web: {Conns: 480, PacketsIn: 1e9}}
	for i := range uint64(n - 1) {
		services[fmt.Sprint("fwmark ", i)] = ipvs.Traffic{Conns: i, PacketsIn: 7 * i, PacketsOut: 11 * i,
			BytesIn: 701 * i, BytesOut: 9001 * i}
	}
	return services
}

// fill adds a sample for each minute before now.
func fill(t testing.TB, h *history, now time.Time, minutes, services int) {
	s := newSample(largeStep, busyServices(services))
	for i := range minutes {
		s.Node, s.Seq = "d1", uint64(i+1)
		if err := h.add(now.Add(time.Duration(i+1-minutes)*time.Minute), s); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLimits(t *testing.T) {
	for services, wholeHour := range map[int]bool{10000: true, maxServices + 5000: false} {
		var h history
		fill(t, &h, at(0), 65, services)
		conns := h.merge(at(0), []string{web}).Services[web].Conns
		t.Logf("%d services: %.1f MiB", services, float64(h.bytes)/(1<<20))
		if h.bytes > maxBytes || (conns[0] != nil) != wholeHour || *conns[points-1] != 8 {
			t.Errorf("%d services: %d bytes, first value %v, last %v", services, h.bytes, conns[0], *conns[points-1])
		}
		if n := len(cluster.JSON(h.after(at(0), nil))); n > stream.MaxAnswer/2 {
			t.Errorf("%d services: a batch has %d bytes", services, n)
		}
		if h.after(at(2*3600), nil); h.bytes != 0 || len(h.runs) != 0 {
			t.Errorf("%d bytes have not expired", h.bytes)
		}
	}
	var restarts []span
	for i := range maxRuns + 10 {
		restarts = append(restarts, span{"d1", 10 * i, 10, []int{1}})
	}
	if n := len(historyOf(t, restarts...).cursor()); n != maxRuns {
		t.Errorf("%d runs", n)
	}
	r := httptest.NewRequest(http.MethodGet, "/?"+strings.Repeat("service=x&", api.MaxTrafficServices+1), nil)
	if _, err := new(Service).HandleHistory(r); err == nil || !strings.Contains(err.Error(), "the limit is 50") {
		t.Errorf("too many services: %v", err)
	}
}

// peer is another director's handler.
type peer func(*http.Request) (any, error)

func (p peer) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	v, err := p(r)
	if err != nil {
		w.WriteHeader(api.AsError(err).Code.HTTPStatus())
		v = err
	}
	w.Write(cluster.JSON(v))
	return w.Result(), nil
}

func (p peer) client() *api.Client { return api.NewMemberClient(cluster.Member{Name: "d1"}, p) }

func TestCopyFrom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var from, to Service
		fill(t, &from.history, time.Now(), 25, 1000) // several batches
		err := to.copyFrom(t.Context(), peer(from.HandleSamples).client())
		if n := len(to.history.byNode()["d1"]); err != nil || n != 25 {
			t.Errorf("copied %d samples: %v", n, err)
		}
		for want, p := range map[string]peer{
			"older version": func(*http.Request) (any, error) {
				return nil, api.Errorf(api.CodeNotFound, "no such request")
			},
			"malformed": func(*http.Request) (any, error) {
				return Batch{Samples: []Sample{{Node: "d1", Length: step, Services: []uint64{1}}}}, nil
			},
			"no IPVS": (&Service{ownError: "no IPVS"}).HandleSamples,
		} {
			if err := to.copyFrom(t.Context(), p.client()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

// FuzzBatch checks that no answer of a member keeps a director from answering queries.
func FuzzBatch(f *testing.F) {
	f.Add(cluster.JSON(historyOf(f, span{"d1", 0, 10, []int{1, 0, 3}}).after(at(30), nil)))
	f.Fuzz(func(t *testing.T, data []byte) {
		var b Batch
		var h history
		json.Unmarshal(data, &b)
		h.add(at(30), b.Samples...)
		if _, err := json.Marshal(h.merge(at(30), []string{web})); err != nil {
			t.Error(err)
		}
	})
}

// BenchmarkSample takes one sample of 10,000 busy services and copies it to another director.
func BenchmarkSample(b *testing.B) {
	answer := cluster.JSON(busyServices(10000))
	for b.Loop() {
		var from, to Service
		var services map[string]ipvs.Traffic
		json.Unmarshal(answer, &services)
		s := newSample(largeStep, services)
		s.Node, s.Seq = "d1", 1
		from.history.add(time.Now(), s)
		if err := to.copyFrom(b.Context(), peer(from.HandleSamples).client()); err != nil || to.history.bytes == 0 {
			b.Fatal(err)
		}
	}
}
