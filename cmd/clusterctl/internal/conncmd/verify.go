package conncmd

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
	"quorate/cmd/clusterctl/internal/sourcenat"
	"quorate/internal/base/pulse"
	"quorate/internal/program/console"
	"quorate/ipvs"
)

// comparison is the result of comparing the established connections in the directors' kernels.
type comparison struct {
	Clients string        `json:"clients,omitempty"` // the clients that were compared, if there are too many
	Servers []serverConns `json:"servers"`
	// Counters replaces Servers if the tables are too large to list.
	Counters []kernelCount `json:"counters,omitempty"`
	// Over counts each director's stale entries: connections that no director serves.
	Over      map[string]int    `json:"over,omitempty"`
	Silent    map[string]string `json:"silent,omitempty"` // directors that did not answer, with the reason
	SourceNAT sourcenat.List    `json:"source_nat,omitempty"`
	excluded  string            // see excludedOf
}

// serverConns are the connections of a virtual server to one of its real servers.
type serverConns struct {
	Virtual netip.AddrPort `json:"virtual"`
	Server  netip.AddrPort `json:"server"`
	On      string         `json:"on"` // the director that serves them
	Conns   int            `json:"connections"`
	Missing map[string]int `json:"missing"` // by director: how many its kernel lacks
}

// kernels is one reading of all connection tables.
type kernels struct {
	served []api.Conn // as listed by the directors that serve them
	all    map[string][]api.Conn
}

// mismatch is a connection that is missing or stale on a director.
type mismatch struct {
	node string
	conn ipvs.Conn
}

// keyOf drops the fields that differ between two copies of a connection.
func keyOf(c api.Conn) ipvs.Conn {
	return ipvs.Conn{Protocol: c.Protocol, Client: c.Client, Virtual: c.Virtual, Server: c.Server}
}

// mismatches maps each mismatch to true if the connection is missing, and to false if it is stale.
func (k kernels) mismatches() map[mismatch]bool {
	out, served := map[mismatch]bool{}, map[ipvs.Conn]bool{}
	for _, c := range k.served {
		served[keyOf(c)] = true
	}
	for node, list := range k.all {
		has := map[ipvs.Conn]bool{}
		for _, c := range list {
			if has[keyOf(c)] = true; !served[keyOf(c)] {
				out[mismatch{node, keyOf(c)}] = false
			}
		}
		for c := range served {
			if !has[c] {
				out[mismatch{node, c}] = true
			}
		}
	}
	return out
}

// persistent keeps the mismatches that the previous reading also had. before is nil for the first reading.
func persistent(before, now map[mismatch]bool) map[mismatch]bool {
	if before != nil {
		maps.DeleteFunc(now, func(o mismatch, missing bool) bool {
			was, is := before[o]
			return !is || was != missing
		})
	}
	return now
}

// compare summarizes a reading. Connections open and close all the time, so odd holds only the mismatches
// that every reading had.
func (k kernels) compare(odd map[mismatch]bool) comparison {
	out := comparison{Servers: []serverConns{}, Over: map[string]int{}}
	for _, c := range k.served {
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
			if odd[mismatch{node, keyOf(c)}] {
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

// verifyAll compares the kernels until they agree, for at most wait.
func verifyAll(ctx context.Context, cl *api.Client, names []string, wait time.Duration) (comparison, error) {
	q := ipvs.ConnQuery{State: "ESTABLISHED", Most: api.MaxConns, Synced: true}
	var k kernels
	var odd map[mismatch]bool
	for end := time.Now().Add(wait); ; {
		now, cut, err := readKernels(ctx, cl, names, q)
		if err != nil {
			return comparison{}, err
		}
		if cut && len(now.served) > 0 && q.Client.Port == 0 {
			q.Client = narrower(q.Client, now.served[0].Client)
			continue
		}
		first := odd == nil // a single reading, however slow, includes connections in transit
		k, odd = now, persistent(odd, now.mismatches())
		if len(odd) == 0 || !first && time.Now().After(end) {
			break
		}
		if !pulse.Sleep(ctx, 10*canaryEvery) {
			return comparison{}, ctx.Err()
		}
	}
	out := k.compare(odd)
	out.Clients = q.Client.String()
	if len(out.Servers) == 0 && len(out.Over) == 0 {
		return out, api.Errorf(api.CodeNotFound, "there is no established connection to verify").
			WithHint("to verify with a test connection, run on a client: clusterctl --context FILE sync " +
				"verify ADDRESS:PORT")
	}
	return out, nil
}

// readKernels lists the connections of all directors. cut is set if a list was truncated.
func readKernels(ctx context.Context, cl *api.Client, names []string,
	q ipvs.ConnQuery) (k kernels, cut bool, err error) {
	var active []netip.Addr
	k.all = map[string][]api.Conn{}
	for _, name := range append([]string{""}, names...) {
		got, err := cl.Conns(ctx, api.ConnsRequest{Node: name, ConnQuery: q})
		if err != nil {
			return k, false, err
		}
		for _, n := range got.Nodes {
			if n.Cut {
				return k, false, errTooLarge
			}
		}
		cut = cut || got.Total > len(got.Conns)
		if name == "" {
			k.served, active = got.Conns, got.ActiveVIPs
		} else {
			k.all[name] = got.Conns
		}
	}
	k.uniteActive(active)
	return k, cut, nil
}

// uniteActive counts a connection of an active-active VIP as served if any director has it. The kernels do
// not show through which director it passes.
func (k *kernels) uniteActive(vips []netip.Addr) {
	active := func(c api.Conn) bool { return slices.Contains(vips, c.Virtual.Addr()) }
	k.served = slices.DeleteFunc(k.served, active)
	seen := map[ipvs.Conn]bool{}
	for _, list := range k.all {
		for _, c := range list {
			if active(c) && !seen[keyOf(c)] {
				seen[keyOf(c)], k.served = true, append(k.served, api.Conn{Conn: c.Conn, On: "any"})
			}
		}
	}
}

// narrower returns the next smaller network around a client, and finally the client's port.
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

// complete reports whether no connection is missing.
func (x comparison) complete() bool {
	return !slices.ContainsFunc(x.Servers, func(s serverConns) bool { return len(s.Missing) > 0 }) &&
		!slices.ContainsFunc(x.Counters, func(k kernelCount) bool { return !k.InSync })
}

func showComparison(w io.Writer, x comparison) {
	tw := console.Table(w)
	if len(x.Counters) > 0 {
		showCounters(tw, x.Counters)
	} else {
		console.Say(tw, "VIRTUAL\tSERVER\tTHROUGH\tCONNECTIONS\tSYNCED TO\n")
	}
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
		console.Say(w, "the kernel of %s still lists %s\n", console.Clean(name),
			api.Plural(x.Over[name], "closed connection"))
	}
	showExcluded(w, x.excluded)
	x.SourceNAT.Show(w)
	showUnreachable(w, x.Silent)
}
