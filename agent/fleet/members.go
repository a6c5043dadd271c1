package fleet

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"quorate/agent/identity"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/stream"
	"quorate/internal/base/nowait"
	"quorate/internal/program/memberkey"
)

// Members are those of the cluster, as one of them reaches them.
type Members struct {
	Self    func() *identity.Identity
	Trust   *identity.Trust
	Streams *stream.Streams // to the others
	Now     func() time.Time
	Own     func() api.NodeStatus // what Self says; it never waits
	// Ping says whether an address has answered to an echo request before ctx ended.
	Ping func(ctx context.Context, a netip.Addr) (bool, error)
	// Sources are the addresses from which a member has said that it sends adverts.
	Sources func(name string) []netip.Addr
	// Next is the address that a member is to have instead of its present one; empty: none.
	Next func(m cluster.Member) string
	// Locate returns where a member runs, which the member list may not have yet. nil trusts the list.
	Locate func(m cluster.Member) string
	// MayConnect says why no connection other than one for API requests may be opened. nil allows all.
	MayConnect func() error
	// Timeout is how long Reports waits for a member. The default is StatusBudget.
	Timeout time.Duration
	// Journals returns the events of the members that answered in reports. Without it, a status has no causes.
	Journals func(ctx context.Context, since time.Time, reports []health.Report) api.Events

	explained explained
	losses    sync.Map // by member ID, see NoteLoss
}

// All are the members as far as this one knows, itself included.
func (f *Members) All() []cluster.Member { return f.Trust.Roster().Members }

// dialBudget is for the connection and the TLS handshake together.
const dialBudget = 3 * time.Second

// Dial connects to another member and makes sure that it holds its key.
func (f *Members) Dial(ctx context.Context, id uint64, address, proto string) (net.Conn, error) {
	m, ok := f.Trust.Member(id)
	if !ok {
		return nil, api.Errorf(api.CodeDenied, "member %d at %s is not in the member list", id, address)
	}
	if f.MayConnect != nil && proto != identity.ProtoHTTP {
		if err := f.MayConnect(); err != nil {
			return nil, err
		}
	}
	if f.Locate != nil && address == m.Address {
		address = f.Locate(m)
	}
	cfg := memberkey.ClientTLS(f.Self().Cert, m.Key, proto,
		func() error { return identity.Mismatch(m, address) })
	budget := dialBudget
	if f.hasLossy() {
		budget = lossyDialBudget
	}
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	plain, err := Dialer(budget).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	cfg.ServerName, _, _ = net.SplitHostPort(address)
	conn := tls.Client(nowait.Conn(plain), cfg)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, err
	}
	return conn, nil
}

// Client is one for another member's API.
func (f *Members) Client(m cluster.Member) *api.Client {
	return api.NewMemberClient(m, transport{f.Streams, m, f.Direct(m)})
}

// Direct has a connection to a member for each request.
func (f *Members) Direct(m cluster.Member) http.RoundTripper {
	return &http.Transport{
		DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return f.Dial(ctx, m.ID, m.Address, identity.ProtoHTTP)
		},
		DisableKeepAlives: true, // each call notices at once that a member is gone
	}
}

// Ask asks some directors at once. The answers are in the order of the names, that of this
// director first.
func Ask[T any](ctx context.Context, f *Members, wanted func(name string) bool,
	own func(context.Context) (T, error), other func(context.Context, *api.Client) (T,
		error)) []api.Answer[T] {
	self := f.Self().ID
	members := slices.DeleteFunc(slices.Clone(f.All()),
		func(m cluster.Member) bool { return !wanted(m.Name) })
	slices.SortFunc(members, func(a, b cluster.Member) int {
		switch self {
		case a.ID:
			return -1
		case b.ID:
			return 1
		}
		return cmp.Compare(a.Name, b.Name)
	})
	out := make([]api.Answer[T], len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		out[i].Node = m.Name
		wg.Go(func() {
			if m.ID == self {
				out[i].Got, out[i].Err = own(ctx)
			} else {
				out[i].Got, out[i].Err = other(ctx, f.Client(m))
			}
		})
	}
	wg.Wait()
	return out
}

// Asked fails if only one director was to be asked and that one gave no answer.
func Asked[T any](node string, answers []api.Answer[T]) error {
	switch {
	case node == "":
		return nil
	case len(answers) == 0:
		return api.Errorf(api.CodeNotFound, "no member is named %q",
			node).WithHint("clusterctl status lists them")
	}
	return answers[0].Err
}
