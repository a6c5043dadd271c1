package messenger

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"quorate/api"
	"quorate/api/health"
	"quorate/node"
)

func failingService(n, down, total int) node.ServiceStatus {
	s := node.ServiceStatus{Service: fmt.Sprintf("tcp 10.0.%d.%d:80", n/256, n%256), At: node.Here,
		Up: total - down, Total: total}
	for k := range total {
		s.Servers = append(s.Servers, node.RealServerStatus{Server: fmt.Sprintf("10.1.0.%d:80", k), Up: k >= down})
	}
	return s
}

func TestCompleteServices(t *testing.T) {
	for name, tt := range map[string]struct {
		services, down int
		silent         string
		wantDown       int // listed servers that are down
		wantErr        bool
	}{
		"a short list needs no query": {services: 1, down: 10, silent: "d1", wantDown: 10},
		"one large service":           {services: 1, down: 79, wantDown: 79},
		"many services":               {services: 300, down: 40, wantDown: 300 * 40},
		"a backup does not answer":    {services: 300, down: 40, silent: "d2", wantDown: 300 * 40},
		"the owner does not answer":   {services: 300, down: 40, silent: "d1", wantDown: 20 * 16, wantErr: true},
		"above the limit":             {services: 700, down: 40, wantDown: 20 * 16, wantErr: true},
	} {
		t.Run(name, func(t *testing.T) {
			st := &health.Status{Nodes: []health.NodeLine{{Name: "d1"}, {Name: "d2"}},
				Counts: health.ServiceCounts{All: tt.services, Partly: tt.services}}
			var all []node.ServiceStatus
			for n := range tt.services {
				s := failingService(n, tt.down, 80)
				all = append(all, s)
				if s.Servers = s.Servers[:16]; n < 20 {
					st.Services = append(st.Services, health.ServiceStatus{ServiceStatus: s, On: "d1"})
				}
			}
			err := completeServices(t.Context(), st,
				func(_ context.Context, directors []string, q node.ServiceQuery) (answers []api.Answer[node.ServicePage]) {
					for _, d := range directors {
						a := api.Answer[node.ServicePage]{Node: d}
						if d == tt.silent {
							a.Err = errors.New("timeout")
						}
						for _, s := range all {
							if d != "d1" || q.After != "" && node.CompareServices(s.Service, q.After) <= 0 {
								continue
							}
							if a.Got.More = len(a.Got.Services) == 6; a.Got.More {
								break
							}
							a.Got.Services = append(a.Got.Services, node.ServiceDetail{ServiceStatus: s})
						}
						answers = append(answers, a)
					}
					return answers
				})
			down := 0
			for _, s := range st.Services {
				for _, r := range s.Servers {
					if !r.Up {
						down++
					}
				}
			}
			if (err != nil) != tt.wantErr || down != tt.wantDown || st.Counts.Partly != tt.services {
				t.Errorf("error %v, %d servers down, counts %+v", err, down, st.Counts)
			}
		})
	}
}
