package api

import (
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"slices"

	"quorate/internal/program/control"
	"quorate/node"
)

// Services is a page of the virtual servers, in the order of their addresses, each as the director
// sees it that has its address.
type Services struct {
	Services []Service `json:"services"`
	// Next is what to ask for next, with After; empty: this was the last page.
	Next string `json:"next,omitempty"`
	// Silent are the directors that did not answer, with the reason: their services are as another
	// one sees them.
	Silent map[string]string `json:"silent,omitempty"`
}

// Service is a virtual server with what the kernel of a director says of it.
type Service struct {
	node.ServiceDetail
	On string `json:"on"` // whose
	// Directors are those whose counters were added up, if the VIP is active-active.
	Directors []string `json:"directors,omitempty"`
}

// ServicesRequest asks for a page.
type ServicesRequest struct {
	node.ServiceQuery
	Node    string   // only as this director sees them; empty: all are asked
	Without []string // are not asked, for they have not answered before
}

func (q ServicesRequest) values() url.Values {
	v := url.Values{"match": {q.Match}, "after": {q.After}, "node": {q.Node}, "without": q.Without}
	if q.Down {
		v.Set("down", "yes")
	}
	return v
}

// Services asks for a page of the virtual servers.
func (c *Client) Services(ctx context.Context, q ServicesRequest) (*Services, error) {
	v, err := get[*Services](ctx, c, "/api/v1/services?"+q.values().Encode())
	if err == nil {
		return v, nil
	}
	return askAlone(ctx, c, err, q.Node, control.Question{Services: &q.ServiceQuery},
		func(got []Answer[node.ServicePage]) Services { return MergeServices(got, false) })
}

// OwnServices asks a director how its checker worker sees them.
func (c *Client) OwnServices(ctx context.Context, q node.ServiceQuery) (node.ServicePage, error) {
	return get[node.ServicePage](ctx, c, "/api/v1/node/services?"+
		ServicesRequest{ServiceQuery: q}.values().Encode())
}

// Answer is what one director has answered.
type Answer[T any] struct {
	Node string
	Got  T
	Err  error
}

// MergeServices makes one page of the directors' pages, as far as all of these reach. Of services
// that every director serves the first answer counts. ill says that the directors were asked only
// for what is not well: a service that is missing in the answer that counts is well.
func MergeServices(answers []Answer[node.ServicePage], ill bool) Services {
	out := Services{Services: []Service{}, Silent: map[string]string{}}
	held := map[netip.Addr]bool{}
	for _, a := range answers {
		for _, addr := range a.Got.Held {
			held[addr] = true
		}
		if n := len(a.Got.Services); a.Err == nil && a.Got.More && n > 0 {
			if last := a.Got.Services[n-1].Service; out.Next == "" ||
				node.CompareServices(last, out.Next) < 0 {
				out.Next = last
			}
		}
	}
	type choice struct{ at, known int }
	chosen := map[string]choice{}
	view := "" // who is the first to have answered
	for _, a := range answers {
		if a.Err != nil {
			out.Silent[a.Node] = AsError(a.Err).Message
			continue
		}
		if view == "" {
			view = a.Node
		}
		for _, v := range a.Got.Services {
			if out.Next != "" && node.CompareServices(v.Service, out.Next) > 0 {
				break
			}
			known := map[node.Place]int{node.Here: 2, node.Anywhere: 1}[v.At]
			if ill && (v.At == node.Anywhere && a.Node != view || v.At == node.Away && servedOn(v, held)) {
				continue
			}
			c, seen := chosen[v.Service]
			if !seen {
				c = choice{len(out.Services), -1}
				out.Services = append(out.Services, Service{})
			}
			if known > c.known {
				c.known = known
				out.Services[c.at] = Service{ServiceDetail: v, On: a.Node}
			}
			chosen[v.Service] = c
		}
	}
	slices.SortStableFunc(out.Services, func(a, b Service) int {
		return node.CompareServices(a.Service, b.Service)
	})
	return out
}

// servedOn reports whether a service has one of some addresses.
func servedOn(v node.ServiceDetail, held map[netip.Addr]bool) bool {
	return slices.ContainsFunc(v.Fronts, func(f node.KernelService) bool {
		a, err := netip.ParseAddrPort(f.Address)
		return err == nil && held[a.Addr()]
	})
}

// LoseQuorum tells of services that have too few real servers without those that an order takes
// out.
func LoseQuorum(all []Service, o node.ServerOrder) (lines []string) {
	for _, s := range all {
		weight, fewer := 0, false
		for _, r := range s.Servers {
			switch {
			case r.Sorry || !r.Up || r.Taken:
			case o.Covers(r.Server, addressOf(r.Server), s.Names()...):
				fewer = true
			default:
				weight += r.Weight
			}
		}
		if fewer && weight < s.Quorum {
			lines = append(lines, fmt.Sprintf("%s loses service quorum: no other real server is up", s.Service))
			if weight > 0 {
				lines[len(lines)-1] = fmt.Sprintf("%s loses service quorum: the remaining healthy real "+
					"servers have a total weight of %d, but the quorum is %d", s.Service, weight, s.Quorum)
			}
		}
	}
	return lines
}

func addressOf(server string) string {
	at, _ := netip.ParseAddrPort(server)
	return at.Addr().String()
}
