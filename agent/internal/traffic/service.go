package traffic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/local"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/internal/base/pulse"
	"quorate/node/host/supervisor"
)

const (
	// An IPVS table with more than largeTable services is read only once per largeStep.
	largeTable = 1000
	largeStep  = time.Minute
	// copyDelay gives the other directors time to take their samples, if the clocks agree.
	copyDelay  = time.Second
	askTimeout = 3 * time.Second
)

// Service records and serves the history.
type Service struct {
	Self    *local.Self
	Workers *workers.Set
	Fleet   *fleet.Members

	history history

	mu         sync.Mutex
	latest     supervisor.Traffic // without Services
	ownError   string             // of the last measurement
	peerErrors map[string]string  // of the last round of copying, by member
}

// Run takes and copies samples until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { s.record(ctx) })
	for wait := copyDelay; pulse.Sleep(ctx, wait); wait = pulse.Next(step) + copyDelay {
		s.copyFromPeers(ctx)
	}
	wg.Wait()
}

func (s *Service) record(ctx context.Context) {
	run, interval := rand.Uint64(), step
	for seq := uint64(1); pulse.Sleep(ctx, pulse.Next(interval)); seq++ {
		t, err := s.measure(ctx)
		if now := time.Now(); err == nil && t.Elapsed > 0 && t.Elapsed <= maxLength {
			sample := newSample(t.Elapsed, t.Services)
			sample.Node, sample.Run, sample.Seq = s.Self.Name(), run, seq
			err = s.history.add(now, sample)
		}
		if interval = step; t.TableSize > largeTable {
			interval = largeStep
		}
		s.mu.Lock()
		s.latest = supervisor.Traffic{Elapsed: t.Elapsed, VIPPackets: t.VIPPackets}
		if s.ownError = ""; err != nil {
			s.ownError = api.AsError(err).Message
		}
		s.mu.Unlock()
	}
}

// Describe adds the packet rates of the announced VIPs to a status that has the workers' part.
func (s *Service) Describe(st *api.NodeStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st.BGP == nil || s.latest.Elapsed <= 0 {
		return
	}
	st.VIPPackets = map[string]float64{}
	for _, r := range st.BGP.Routes {
		st.VIPPackets[r.VIP.String()] = float64(s.latest.VIPPackets[r.VIP]) / s.latest.Elapsed.Seconds()
	}
}

// measure returns the zero value on a director without virtual servers.
func (s *Service) measure(ctx context.Context) (t supervisor.Traffic, err error) {
	status := api.NodeStatus{Time: s.Self.Now()}
	if s.Workers.Describe(&status); status.Counts.All == 0 {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	err = s.Workers.Ask(ctx, workers.Checker, supervisor.Question{Traffic: true}, &t)
	return t, err
}

// copyFromPeers asks one member after the other, so that no sample is transferred twice.
func (s *Service) copyFromPeers(ctx context.Context) {
	failed, connected := map[string]string{}, s.Fleet.Streams.Connected()
	for _, m := range s.Fleet.All() {
		switch {
		case m.ID == s.Self.ID().ID:
		case !slices.Contains(connected, m.Name):
			failed[m.Name] = "it is unreachable"
		default:
			if err := s.copyFrom(ctx, s.Fleet.Client(m)); err != nil {
				failed[m.Name] = api.AsError(err).Message
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peerErrors = failed
}

// copyFrom fetches the samples that this director lacks. After a timeout, the next call resumes.
func (s *Service) copyFrom(ctx context.Context, peer *api.Client) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for range maxBytes/batchBytes + 1 {
		query := url.Values{}
		for run, seq := range s.history.cursor() {
			query.Add("after", fmt.Sprintf("%d.%d", run, seq))
		}
		var b Batch
		asked := time.Now() // the peer computes the ages first; encoding and transfer take the time
		if err := peer.Call(ctx, http.MethodGet, "/api/v1/node/traffic?"+query.Encode(), nil, &b); err != nil {
			if api.AsError(err).Code == api.CodeNotFound {
				return errors.New("it runs an older version, which records no traffic")
			}
			return err
		}
		switch err := s.history.add(asked, b.Samples...); {
		case err != nil:
			return err
		case b.More:
		case b.Error != "":
			return errors.New(b.Error)
		default:
			return nil
		}
	}
	return nil
}

// HandleSamples returns the samples that another director lacks.
func (s *Service) HandleSamples(r *http.Request) (any, error) {
	c := cursor{}
	for _, text := range r.URL.Query()["after"] {
		a, b, _ := strings.Cut(text, ".")
		run, runErr := strconv.ParseUint(a, 10, 64)
		seq, seqErr := strconv.ParseUint(b, 10, 64)
		if runErr != nil || seqErr != nil {
			return nil, api.Errorf(api.CodeUsage, "invalid position after=%q: expected two numbers, RUN.SEQ", text)
		}
		c[run] = seq
	}
	b := s.history.after(time.Now(), c)
	s.mu.Lock()
	defer s.mu.Unlock()
	b.Error = s.ownError
	return b, nil
}

// HandleHistory returns the last hour of some services.
func (s *Service) HandleHistory(r *http.Request) (any, error) {
	services := r.URL.Query()["service"]
	if len(services) > api.MaxTrafficServices {
		return nil, api.Errorf(api.CodeUsage, "the request names %d services; the limit is %d", len(services),
			api.MaxTrafficServices).WithHint("split it into several requests")
	}
	out := s.history.merge(time.Now(), services)
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Missing = map[string]string{}
	maps.Copy(out.Missing, s.peerErrors)
	if s.ownError != "" {
		out.Missing[s.Self.Name()] = s.ownError
	}
	return out, nil
}
