package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/internal/console"
	"quorate/ipvs"
)

// comparison is what the directors' kernels have of the established connections.
type comparison struct {
	Clients string        `json:"clients,omitempty"` // only of these, for there are too many
	Servers []serverConns `json:"servers"`
	// Over counts for each director connections that its kernel has, and that go through none.
	Over      map[string]int    `json:"over,omitempty"`
	Silent    map[string]string `json:"silent,omitempty"` // directors that did not answer, with the reason
	SourceNAT sourceNAT         `json:"source_nat,omitempty"`
}

// serverConns are the connections of a virtual server to one of its real servers.
type serverConns struct {
	Virtual netip.AddrPort `json:"virtual"`
	Server  netip.AddrPort `json:"server"`
	On      string         `json:"on"` // the director that they go through
	Conns   int            `json:"connections"`
	Missing map[string]int `json:"missing"` // how many of them are not in the kernel of a director
}

// kernels is what was read at about one time.
type kernels struct {
	living []api.Conn // through the directors that serve them
	all    map[string][]api.Conn
}

// oddity is a connection that a director should have and does not, or the other way round.
type oddity struct {
	node string
	conn ipvs.Conn
}

// keyOf leaves out what differs between directors that both have the connection.
func keyOf(c api.Conn) ipvs.Conn {
	return ipvs.Conn{Protocol: c.Protocol, Client: c.Client, Virtual: c.Virtual, Server: c.Server}
}

// odd returns what the kernels do not agree about: true if it is missing, false if it is over.
func (k kernels) odd() map[oddity]bool {
	out, living := map[oddity]bool{}, map[ipvs.Conn]bool{}
	for _, c := range k.living {
		living[keyOf(c)] = true
	}
	for node, list := range k.all {
		has := map[ipvs.Conn]bool{}
		for _, c := range list {
			if has[keyOf(c)] = true; !living[keyOf(c)] {
				out[oddity{node, keyOf(c)}] = false
			}
		}
		for c := range living {
			if !has[c] {
				out[oddity{node, c}] = true
			}
		}
	}
	return out
}

// lasting returns what was odd at the look before too; nil: there was none.
func lasting(before, now map[oddity]bool) map[oddity]bool {
	if before != nil {
		maps.DeleteFunc(now, func(o oddity, missing bool) bool {
			was, is := before[o]
			return !is || was != missing
		})
	}
	return now
}

// compare sums up. odd is what was so at each look: connections come and go meanwhile.
func (k kernels) compare(odd map[oddity]bool) comparison {
	out := comparison{Servers: []serverConns{}, Over: map[string]int{}}
	for _, c := range k.living {
		at := slices.IndexFunc(out.Servers, func(s serverConns) bool {
			return s.Virtual == c.Virtual && s.Server == c.Server && s.On == c.On
		})
		if at < 0 {
			at = len(out.Servers)
			out.Servers = append(out.Servers, serverConns{Virtual: c.Virtual, Server: c.Server, On: c.On,
				Missing: map[string]int{}})
		}
		out.Servers[at].Conns++
		for node := range k.all {
			if odd[oddity{node, keyOf(c)}] {
				out.Servers[at].Missing[node]++
			}
		}
	}
	for o, missing := range odd {
		if !missing {
			out.Over[o.node]++
		}
	}
	slices.SortFunc(out.Servers, func(a, b serverConns) int {
		return cmp.Or(a.Virtual.Compare(b.Virtual), a.Server.Compare(b.Server), cmp.Compare(a.On, b.On))
	})
	return out
}

// verifyAll compares the kernels until they agree, or until wait is over.
func verifyAll(ctx context.Context, cl *api.Client, names []string, wait time.Duration) (comparison, error) {
	q := ipvs.ConnQuery{State: "ESTABLISHED", Most: api.MaxConns}
	var k kernels
	var odd map[oddity]bool
	for end := time.Now().Add(wait); ; {
		now, cut, err := readKernels(ctx, cl, names, q)
		if err != nil {
			return comparison{}, err
		}
		if cut && len(now.living) > 0 && q.Client.Port == 0 {
			q.Client = narrower(q.Client, now.living[0].Client)
			continue
		}
		first := odd == nil // one look, however long it takes, has connections that are on their way
		k, odd = now, lasting(odd, now.odd())
		if len(odd) == 0 || !first && time.Now().After(end) {
			break
		}
		select {
		case <-ctx.Done():
			return comparison{}, ctx.Err()
		case <-time.After(10 * canaryEvery):
		}
	}
	out := k.compare(odd)
	out.Clients = q.Client.String()
	if len(out.Servers) == 0 && len(out.Over) == 0 {
		return out, api.Errorf(api.CodeNotFound, "there is no established connection to verify").
			WithHint("to open one, run on a client: clusterctl --context FILE sync verify ADDRESS:PORT")
	}
	return out, nil
}

// readKernels reads what there is. cut says that it is too much to be listed.
func readKernels(ctx context.Context, cl *api.Client, names []string,
	q ipvs.ConnQuery) (k kernels, cut bool, err error) {
	k.all = map[string][]api.Conn{}
	for _, name := range append([]string{""}, names...) {
		got, err := cl.Conns(ctx, api.ConnsRequest{Node: name, ConnQuery: q})
		if err != nil {
			return k, false, err
		}
		for _, n := range got.Nodes {
			if n.Cut {
				return k, false,
					api.Errorf(api.CodeTimeout, "%s timed out reading its large connection table",
						n.Node)
			}
		}
		cut = cut || got.Total > len(got.Conns)
		if name == "" {
			k.living = got.Conns
		} else {
			k.all[name] = got.Conns
		}
	}
	return k, cut, nil
}

// narrower asks for the neighbourhood of a client, a smaller one each time.
func narrower(e ipvs.Endpoint, client netip.AddrPort) ipvs.Endpoint {
	a := client.Addr()
	bits := a.BitLen() / 4
	if e.Net.IsValid() {
		bits += e.Net.Bits()
	}
	if bits > a.BitLen() {
		return ipvs.Endpoint{Net: e.Net, Port: client.Port()}
	}
	return ipvs.Endpoint{Net: netip.PrefixFrom(a, bits).Masked()}
}

// whole says whether no connection is missing.
func (x comparison) whole() bool {
	return !slices.ContainsFunc(x.Servers, func(s serverConns) bool { return len(s.Missing) > 0 })
}

func showComparison(w io.Writer, x comparison) {
	tw := console.Table(w)
	console.Say(tw, "VIRTUAL\tSERVER\tTHROUGH\tCONNECTIONS\tSYNCED TO\n")
	for _, s := range x.Servers {
		on := "all"
		if len(s.Missing) > 0 {
			var lacks []string
			for _, name := range slices.Sorted(maps.Keys(s.Missing)) {
				lacks = append(lacks, fmt.Sprintf("%s lacks %d", name, s.Missing[name]))
			}
			on = "incomplete: " + strings.Join(lacks, ", ")
		}
		console.Say(tw, "%s\t%s\t%s\t%d\t%s\n", s.Virtual, s.Server, console.Clean(s.On), s.Conns,
			console.Clean(on))
	}
	_ = tw.Flush()
	if x.Clients != "" {
		console.Say(w, "Too many connections to compare: showing only clients in %s\n", x.Clients)
	}
	for _, name := range slices.Sorted(maps.Keys(x.Over)) {
		console.Say(w, "%s also has stale entries for closed connections: %d\n",
			console.Clean(name), x.Over[name])
	}
	x.SourceNAT.show(w)
	showSilent(w, x.Silent)
}
