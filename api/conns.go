package api

import (
	"context"
	"net/netip"
	"net/url"
	"strconv"

	"quorate/internal/program/control"
	"quorate/ipvs"
)

// Conns are connections that the directors' kernels balance, each counted where its service is
// served.
type Conns struct {
	ipvs.ConnSum
	Conns []Conn `json:"connections"` // the first ones
	// Nodes says what each director has of them.
	Nodes  []NodeConns       `json:"nodes"`
	Silent map[string]string `json:"silent,omitempty"` // directors that did not answer, with the reason
	// ActiveOn is the director whose synced table supplied the connections of active-active VIPs.
	ActiveOn   string       `json:"active_on,omitempty"`
	ActiveVIPs []netip.Addr `json:"active_vips,omitempty"`
}

// Conn is a connection in the kernel's table of a director.
type Conn struct {
	ipvs.Conn
	On string `json:"on"`
}

// NodeConns are the connections of one director.
type NodeConns struct {
	Node  string `json:"node"`
	Total int    `json:"total"`
	Cut   bool   `json:"cut,omitempty"` // there are more: it had no time to read all
}

// KernelConns is the matching part of one director's connection table.
type KernelConns = control.Conns

// ConnsRequest asks for connections.
type ConnsRequest struct {
	ipvs.ConnQuery
	Node string // all that this director's kernel has, also copies of what others serve; empty: all directors
	// ActiveOn, for OwnConns, is the only director that lists the connections of active-active VIPs.
	ActiveOn string
}

// MaxConns is how many connections may be listed one by one.
const MaxConns = 10000

func (q ConnsRequest) values() url.Values {
	v := url.Values{"any": {q.Any.String()}, "client": {q.Client.String()}, "virtual": {q.Virtual.String()},
		"server": {q.Server.String()},
		"state":  {q.State}, "most": {strconv.Itoa(q.Most)}, "node": {q.Node}}
	if q.Synced {
		v.Set("synced", "true")
	}
	return v
}

// OwnConns asks a director what its kernel has.
func (c *Client) OwnConns(ctx context.Context, q ConnsRequest) (KernelConns, error) {
	v := q.values()
	if q.ActiveOn != "" {
		v.Set("active_on", q.ActiveOn)
	}
	return get[KernelConns](ctx, c, "/api/v1/node/conns?"+v.Encode())
}

// Conns asks for connections.
func (c *Client) Conns(ctx context.Context, q ConnsRequest) (*Conns, error) {
	v, err := get[*Conns](ctx, c, "/api/v1/conns?"+q.values().Encode())
	if err == nil {
		return v, nil
	}
	return askAlone(ctx, c, err, q.Node, control.Question{Conns: &control.ConnQuestion{ConnQuery: q.ConnQuery}},
		func(got []Answer[KernelConns]) Conns { return MergeConns(got, q.Most) })
}

// MergeConns sums up, with so many connections of their own at most.
func MergeConns(answers []Answer[KernelConns], most int) Conns {
	out := Conns{Conns: []Conn{}, Nodes: []NodeConns{}, Silent: map[string]string{}}
	for _, a := range answers {
		if a.Err != nil {
			out.Silent[a.Node] = AsError(a.Err).Message
			continue
		}
		out.Nodes = append(out.Nodes, NodeConns{a.Node, a.Got.Total, a.Got.Cut})
		for _, c := range a.Got.Conns {
			if len(out.Conns) < most {
				out.Conns = append(out.Conns, Conn{c, a.Node})
			}
		}
		out.Add(a.Got.ConnSum)
	}
	out.ConnSum.Conns = nil
	return out
}
