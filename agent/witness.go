package agent

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"quorate/agent/internal/workers"
	"quorate/agent/leases"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/node"
	"quorate/node/host/supervisor"
)

const (
	// witnessBudget is for how long a backup's question is of use when adverts come every second.
	witnessBudget = time.Second
	// maxWitness is how many messages of the vrrp worker are dealt with at a time. Who gets no
	// answer takes over as in plain VRRP.
	maxWitness = 16
)

// askWitnesses asks the other directors for the vrrp worker. Each answer is handed on as it comes:
// a dead director holds up nobody.
func (s *Server) askWitnesses(ctx context.Context, list []node.AskWitnesses) {
	defer s.asking.Add(-1)
	if s.asking.Add(1) > maxWitness {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, witnessBudget)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range s.self.Members() {
		its := slices.DeleteFunc(slices.Clone(list),
			func(q node.AskWitnesses) bool { return q.Of != "" && q.Of != m.Name })
		if m.Witness || m.ID == s.self.ID().ID || len(its) == 0 { // a witness hears no adverts
			continue
		}
		wg.Go(func() { s.askWitness(ctx, m, its) })
	}
	wg.Wait()
}

func (s *Server) askWitness(ctx context.Context, m cluster.Member, list []node.AskWitnesses) {
	got, err := s.fleet.Client(m).Testify(ctx, list)
	if err == nil && len(got) <= len(list) {
		for i := range got {
			got[i].From = m.Name
		}
		err = s.workers.Send(workers.VRRP, supervisor.Message{Kind: supervisor.KindWitness, Testimony: got})
	}
	if err != nil {
		s.self.Log.Debug("a director did not answer a peer confirmation query", "member", m.Name, "error", err)
	}
}

// handleWitness answers whether this director hears the owners that another one asks for.
func (s *Server) handleWitness(r *http.Request) (any, error) {
	var q supervisor.Question
	if err := json.Unmarshal([]byte(r.URL.Query().Get("of")), &q.Witness); err != nil || q.Check() != nil {
		return nil, api.Errorf(api.CodeUsage, "invalid list of owners: %v %v", err, q.Check())
	}
	out := []node.Testimony{}
	if len(q.Witness) == 0 {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), witnessBudget)
	defer cancel()
	return out, s.workers.Ask(ctx, "vrrp", q, &out)
}

// openLeases prepares this director's part in who may own virtual addresses (takeover quorum).
func (s *Server) openLeases() {
	s.leases = leases.New(leases.Config{Self: s.self.Name(), Lost: s.nobodyLeads,
		Tell: func(h holder.Holding) {
			s.workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindLeases, Holding: &h})
		}})
}

// nobodyLeads says whether most directors are in touch with this one and have no majority either:
// then nobody has, as where an etcd is gone.
func (s *Server) nobodyLeads(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, witnessBudget)
	defer cancel()
	var wg sync.WaitGroup
	var same, led atomic.Int64
	voters := 0
	for _, m := range s.self.Members() {
		if m.Learner {
			continue
		}
		voters++
		if m.ID == s.self.ID().ID {
			same.Add(1)
			continue
		}
		wg.Go(func() {
			switch st, err := s.fleet.Client(m).Node(ctx); {
			case err != nil:
			case st.Store.HasQuorum:
				led.Add(1)
			default:
				same.Add(1)
			}
		})
	}
	wg.Wait()
	return led.Load() == 0 && 2*same.Load() > int64(voters)
}
