package traffic

import (
	"cmp"
	"errors"
	"hash/fnv"
	"slices"
	"time"

	"quorate/agent/identity"
	"quorate/ipvs"
)

const (
	maxServices = 20000           // in one sample
	maxLength   = 5 * time.Minute // of one sample; a mean over a longer time would mislead
	maxRate     = 1e20            // keeps sums finite
)

// Rates are new connections, packets in and out, and bytes in and out, per second.
type Rates [5]float32

// Sample is one director's traffic during one interval. Its slices are never modified.
type Sample struct {
	Node   string        `json:"node"`
	Run    uint64        `json:"run"`
	Seq    uint64        `json:"seq"`    // within the run, from 1
	Age    time.Duration `json:"age_ns"` // of the interval's end, when the sample was sent
	Length time.Duration `json:"length_ns"`
	// Services has the sorted FNV-1a hashes of the services' names. With hashes, the size of a sample does
	// not depend on the names, and the garbage collector has nothing to scan.
	Services []uint64 `json:"services,omitempty"`
	Rates    []Rates  `json:"rates,omitempty"` // of each of Services

	end time.Time // by this director's clock
}

func serviceID(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // never fails
	return h.Sum64()
}

// newSample converts amounts to rates. Of too many services, it keeps those with the most packets.
func newSample(length time.Duration, services map[string]ipvs.Traffic) Sample {
	type entry struct {
		id uint64
		ipvs.Traffic
	}
	list := make([]entry, 0, len(services))
	for name, t := range services {
		list = append(list, entry{serviceID(name), t})
	}
	if len(list) > maxServices {
		slices.SortFunc(list, func(a, b entry) int { return cmp.Compare(b.PacketsIn, a.PacketsIn) })
		list = list[:maxServices]
	}
	slices.SortFunc(list, func(a, b entry) int { return cmp.Compare(a.id, b.id) })
	s := Sample{Length: length, Services: make([]uint64, len(list)), Rates: make([]Rates, len(list))}
	for i, e := range list {
		s.Services[i] = e.id
		for k, n := range [...]uint64{e.Conns, e.PacketsIn, e.PacketsOut, e.BytesIn, e.BytesOut} {
			s.Rates[i][k] = float32(float64(n) / length.Seconds())
		}
	}
	return s
}

func (s *Sample) validate() error {
	switch {
	case s.Age < 0 || s.Length <= 0 || s.Length > maxLength:
		return errors.New("its interval is out of range")
	case len(s.Services) > maxServices || len(s.Services) != len(s.Rates) || !slices.IsSorted(s.Services):
		return errors.New("its list of services is malformed")
	}
	for _, r := range s.Rates {
		if slices.Min(r[:]) < 0 || slices.Max(r[:]) > maxRate {
			return errors.New("a rate is out of range")
		}
	}
	return identity.CheckName(s.Node)
}

func (s *Sample) start() time.Time { return s.end.Add(-s.Length) }

// size is the memory that the sample takes, in bytes.
func (s *Sample) size() int { return 256 + 8*cap(s.Services) + 20*cap(s.Rates) }

// find returns a service's rates, or nil if the service was idle.
func (s *Sample) find(id uint64) *Rates {
	if i, ok := slices.BinarySearch(s.Services, id); ok {
		return &s.Rates[i]
	}
	return nil
}
