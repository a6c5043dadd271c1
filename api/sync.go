package api

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster/flows"
)

// Sync is how the directors share their LVS connections.
type Sync struct {
	VIPs   []SyncVIP         `json:"vips"`
	Nodes  []SyncNode        `json:"nodes"`
	Silent map[string]string `json:"silent,omitempty"` // directors that did not answer, with the reason
	// SourceNAT lists the virtual servers whose connections break in a move although they are shared.
	SourceNAT []SourceNAT `json:"source_nat,omitempty"`
}

// SyncVIP has the connections of one virtual address, as its owner knows them.
type SyncVIP struct {
	// not valid: those of addresses that no vrrp_instance moves, and of firewall marks
	VIP netip.Addr `json:"vip,omitzero"`
	// empty: the last one has given it up, or who says so has lost sight of the others and does not
	// have it itself
	Owner   string `json:"owner,omitempty"`
	Epoch   uint64 `json:"epoch"` // how often it was taken over
	Conns   int    `json:"connections"`
	Waiting int    `json:"waiting"` // are still to be told to the others
	// Same are the directors with the same table, as it was a few seconds ago, and Differ those
	// with another one. Who has just joined is in neither, nor is a backup while the owner's kernel may have
	// more than the table. One whose kernel lacks connections differs.
	Same   []string `json:"same"`
	Differ []string `json:"differ"`
}

// SyncNode is what one director has of them.
type SyncNode struct {
	Node   string `json:"node"`
	Off    string `json:"off,omitempty"` // why it shares none
	Joined bool   `json:"joined"`        // it works with the others
	Caught bool   `json:"caught"`        // its kernel has had all connections of the others
	Conns  int    `json:"connections"`
	// Again says that its kernel is given all of them once more, as after a real server was out.
	Again bool `json:"again"`
	// Lacks is how many changes of the table its kernel has not taken yet.
	Lacks   int64             `json:"lacks"`
	Dropped map[string]uint64 `json:"dropped,omitempty"` // connections that were not passed on, by the reason
	// Scan is set while its kernel may have connections that the others lack.
	Scan *flows.ScanState `json:"scan,omitempty"`
	// Paused, Stalled, AtRisk and Audit are as in Flows.
	Paused  string            `json:"paused,omitempty"`
	Stalled bool              `json:"stalled,omitempty"`
	AtRisk  int               `json:"at_risk,omitempty"`
	Audit   *flows.AuditState `json:"audit,omitempty"`
	// Absent is a real server that the owner has connections to, but that is not in this kernel's table.
	Absent netip.Addr `json:"absent,omitzero"`
	// Unconfirmed says, in the answer to MeasureSync, that a marker did not get from an owner's kernel to this
	// one in time, or from this one to the table.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// Missing is how many of the shared connections and templates its kernel lacks.
func (n SyncNode) Missing() int {
	if n.Audit == nil {
		return 0
	}
	return n.Audit.Missing
}

// OwnFlows asks a director what it knows of the connections that are shared.
func (c *Client) OwnFlows(ctx context.Context) (Flows, error) {
	return get[Flows](ctx, c, "/api/v1/node/flows")
}

// FlushWait is the longest that Flush waits.
const FlushWait = 8 * time.Second

// Flush has a director send a marker through its kernel, and wait until the connections before it are in the
// shared table. See Flows.Flushed.
func (c *Client) Flush(ctx context.Context) (Flows, error) {
	return get[Flows](ctx, c, "/api/v1/node/flush")
}

// Sync asks how the directors share their connections.
func (c *Client) Sync(ctx context.Context) (*Sync, error) { return get[*Sync](ctx, c, "/api/v1/flows") }

// MeasureSync is Sync, after a marker has been sent from each owner's kernel to the others. That takes up to a
// few seconds.
func (c *Client) MeasureSync(ctx context.Context) (*Sync, error) {
	return get[*Sync](ctx, c, "/api/v1/flows?measure=true")
}

// Unconfirm records that a marker did not pass a director, which therefore is not known to be in sync.
// If it is an owner, no director is.
func (s *Sync) Unconfirm(node string) {
	owns := slices.ContainsFunc(s.VIPs, func(v SyncVIP) bool { return v.Owner == node })
	for k := range s.Nodes {
		if s.Nodes[k].Node == node || owns {
			s.Nodes[k].Unconfirmed = true
		}
	}
	for k := range s.VIPs {
		v := &s.VIPs[k]
		v.Same = slices.DeleteFunc(v.Same, func(n string) bool { return n != v.Owner && (n == node || v.Owner == node) })
	}
}

// MergeFlows makes one picture of what the directors say.
func MergeFlows(answers []Answer[Flows]) Sync {
	out := Sync{VIPs: []SyncVIP{}, Nodes: []SyncNode{}, Silent: map[string]string{}}
	var sharing []Answer[Flows]
	for _, a := range answers {
		if a.Err != nil {
			out.Silent[a.Node] = AsError(a.Err).Message
			continue
		}
		f := a.Got
		out.Nodes = append(out.Nodes, SyncNode{Node: a.Node, Off: f.Off, Joined: f.Joined, Caught: f.Caught,
			Again: f.Rev > 0 && f.Injected == 0, Conns: f.Conns, Lacks: max(0, f.Rev-f.Injected),
			Dropped: f.Dropped, Scan: f.Scan, Paused: f.Paused, Stalled: f.Stalled, AtRisk: f.AtRisk, Audit: f.Audit})
		if f.Off == "" {
			sharing = append(sharing, a)
		}
	}
	slices.SortFunc(out.Nodes, func(a, b SyncNode) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortFunc(sharing, func(a, b Answer[Flows]) int { return cmp.Compare(a.Node, b.Node) })
	best := map[netip.Addr]int{} // whose word counts: the owner's, or of who knows the latest one
	for k, a := range sharing {
		for _, v := range a.Got.VIPs {
			at, known := best[v.VIP]
			if !known {
				best[v.VIP] = k
				continue
			}
			was, _ := sharing[at].Got.vip(v.VIP)
			if v.Epoch > was.Epoch || v.Epoch == was.Epoch && v.Owner == a.Node {
				best[v.VIP] = k
			}
		}
	}
	for _, addr := range slices.SortedFunc(maps.Keys(best), netip.Addr.Compare) {
		v, _ := sharing[best[addr]].Got.vip(addr)
		if a := sharing[best[addr]]; v.Released || !a.Got.Joined && (!v.Here || v.Owner != a.Node) {
			v.Owner = ""
		}
		line := SyncVIP{VIP: addr, Owner: v.Owner, Epoch: v.Epoch, Conns: v.Conns, Waiting: v.Waiting,
			Same: []string{}, Differ: []string{}}
		owner := sharing[best[addr]].Got
		for _, a := range sharing {
			absent := a.Got.absent(owner, addr)
			switch same, known := sameTable(owner, a.Got, addr); {
			case a.Node != line.Owner && line.Owner != "" && absent.IsValid():
				line.Differ = append(line.Differ, a.Node)
				out.Nodes[slices.IndexFunc(out.Nodes, func(n SyncNode) bool { return n.Node == a.Node })].Absent = absent
			case a.Got.Audit != nil && a.Got.Audit.Lacks(addr):
				line.Differ = append(line.Differ, a.Node)
			case same && a.Node != line.Owner && line.Owner != "" && (owner.Scan != nil || owner.Stalled || owner.Paused != ""):
				// The tables are equal, but the owner's kernel may have more.
			case same:
				line.Same = append(line.Same, a.Node)
			case known:
				line.Differ = append(line.Differ, a.Node)
			}
			if !addr.IsValid() && a.Node != sharing[best[addr]].Node { // of these everybody may tell
				w, _ := a.Got.vip(addr)
				line.Waiting += w.Waiting
			}
		}
		out.VIPs = append(out.VIPs, line)
	}
	// The first one is not valid, and the least to be looked at.
	if len(out.VIPs) > 0 && !out.VIPs[0].VIP.IsValid() {
		out.VIPs = append(out.VIPs[1:], out.VIPs[0])
	}
	return out
}

// absent returns a real server of a VIP whose connections this kernel cannot hold, although the owner's does.
func (f Flows) absent(owner Flows, vip netip.Addr) netip.Addr {
	if f.Audit == nil || owner.Audit == nil {
		return netip.Addr{}
	}
	for _, p := range f.Audit.Unknown {
		if p.VIP == vip && !slices.Contains(owner.Audit.Unknown, p) {
			return p.Server
		}
	}
	return netip.Addr{}
}

func (f Flows) vip(a netip.Addr) (FlowsVIP, bool) {
	for _, v := range f.VIPs {
		if v.VIP == a {
			return v, true
		}
	}
	return FlowsVIP{VIP: a}, false
}

// sameTable compares what two directors had of an address at the last revision of which both know
// that.
func sameTable(a, b Flows, vip netip.Addr) (same, known bool) {
	name := ""
	if vip.IsValid() {
		name = vip.String()
	}
	for _, m := range slices.Backward(a.Marks) {
		at := slices.IndexFunc(b.Marks, func(o flows.Mark) bool { return o.Rev == m.Rev })
		if at >= 0 {
			return m.Digests[name] == b.Marks[at].Digests[name], true
		}
	}
	return a.Rev == b.Rev && digestOf(a, vip) == digestOf(b, vip), a.Rev == b.Rev
}

func digestOf(f Flows, vip netip.Addr) uint64 {
	v, _ := f.vip(vip)
	return v.Digest
}
