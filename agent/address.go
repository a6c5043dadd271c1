package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/pulse"
	"quorate/node"
)

// moveBudget is within what time the others have heard of a new address, if the host has it.
const moveBudget = 10 * time.Second

// handleMemberAddress gives a member another address. The member itself does it, as only that one
// knows when its host has the address; the store there tells the others.
func (s *Server) handleMemberAddress(r *http.Request) (any, error) {
	var req api.AddressRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	httpreq.Describe(r, "member address %s %s", r.PathValue("name"), req.Address)
	if err := identity.CheckAddress(req.Address); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	name, self := r.PathValue("name"), s.self.ID()
	members := s.self.Members()
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == name })
	if i < 0 {
		return nil, api.Errorf(api.CodeNotFound, "no member is named %q",
			name).WithHint("clusterctl member list")
	}
	for _, m := range members {
		if m.Address == req.Address && m.Name != name {
			return nil, api.Errorf(api.CodeConflict, "the address %s is already used by %s",
				req.Address, m.Name)
		}
	}
	res := api.AddressResult{Name: name, Address: req.Address}
	var err error
	if members[i].ID == self.ID {
		err = s.nextAddress(req.Address)
		res.Here = hasAddress(api.HostOf(cluster.Member{Address: req.Address}))
		s.self.Log.Info("changing this director's address", "address", req.Address, "by", s.auth.Author(r, ""))
	} else if res, err = s.fleet.Client(members[i]).SetAddress(r.Context(), name, req.Address); err != nil {
		if c := api.AsError(err).Code; c == api.CodeUnreachable || c == api.CodeNoQuorum {
			err = api.Errorf(c, "%v", err).
				WithHint("if that director already has the new address, run the same command on that " +
					"director, which then notifies the other directors")
		}
	}
	if err == nil && res.Here && !s.auth.IsMember(r) {
		res.Known = s.hearAddress(r.Context(), name, req.Address)
	}
	return res, err
}

// nextAddress has keepListening go over to an address.
func (s *Server) nextAddress(address string) error {
	next := *s.self.ID()
	if next.Next = address; next.Next == next.Address {
		next.Next = "" // also takes back what was to come
	}
	if err := next.Save(); err != nil {
		return api.Errorf(api.CodeStore, "the new address cannot be saved: %v", err)
	}
	s.self.SetID(&next)
	s.peers.PublishAddress(cmp.Or(next.Next, next.Address))
	return nil
}

// hearAddress waits until the member list has the address.
func (s *Server) hearAddress(ctx context.Context, name, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, moveBudget)
	defer cancel()
	for !slices.ContainsFunc(s.self.Members(), func(m cluster.Member) bool {
		return m.Name == name && m.Address == address
	}) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(50 * time.Millisecond):
		}
	}
	return true
}

// listenEvery is how often a director looks whether its host has the address. Not at once, so that
// who has asked for another one is answered before the connections to the old one end.
const listenEvery = time.Second

// addressLooks is after how many of these looks the kernel is asked for its addresses.
const addressLooks = 5

// keepListening opens the member's port wherever it is to be reached, as soon as the host has that
// address, and serves it. One that was left stays open until clusterd is started again: others may
// still know this director by it.
func (s *Server) keepListening(ctx context.Context, first net.Listener, serve func(net.Listener)) {
	open := map[string]bool{}
	listen := func(l net.Listener, address string) {
		open[address] = true
		context.AfterFunc(ctx, func() { _ = l.Close() })
		serve(l)
	}
	if first != nil {
		listen(first, s.self.ID().Address)
	}
	for looks := 0; ; looks++ {
		id := s.self.ID()
		var failed error
		for _, a := range []string{id.Address, id.Next} {
			if a == "" || open[a] {
				continue
			}
			l, err := fleet.Listen(ctx, a)
			if err == nil {
				listen(l, a)
			} else if a == id.Address {
				failed = err
			}
		}
		if id.Next != "" && open[id.Next] {
			s.moved(id)
			continue
		}
		if ctx.Err() == nil && (failed != nil || looks%addressLooks == 0) {
			s.reachableAt(id, failed)
		}
		if !pulse.Sleep(ctx, pulse.Next(listenEvery)) {
			return
		}
	}
}

// moved makes the next address the present one.
func (s *Server) moved(was *identity.Identity) {
	id := *was
	id.Address, id.Next = id.Next, ""
	if err := id.Save(); err != nil {
		s.self.Log.Error("cannot save the new address; it applies only until clusterd restarts", "error", err)
	}
	if !s.self.SwapID(was, &id) {
		return // yet another one was asked for
	}
	s.self.Log.Info("this director's address has changed", "address", id.Address, "before", was.Address)
	s.store.Reopen()
}

// reachableAt tells of an address that the host does not have (any more), or whose port another
// program has: nobody gets through.
func (s *Server) reachableAt(id *identity.Identity, failed error) {
	c := node.Condition{Kind: node.EventPortAddress}
	switch host := api.HostOf(id.Self()); {
	case failed != nil:
		c.Text = fmt.Sprintf("this director is unreachable at its cluster address %s: %v", id.Address, failed)
	case !hasAddress(host):
		c.Text = fmt.Sprintf("this director is unreachable at its cluster address %s: the host does not "+
			"have that address", id.Address)
	}
	if isTaken(failed) { // any user of this host can do that while clusterd does not run
		_, port, _ := net.SplitHostPort(id.Address)
		c.Text = fmt.Sprintf("this director is unreachable at its cluster address %s: another program "+
			"is using that port", id.Address)
		c.Todo = fmt.Sprintf("stop that program; to find it, run as root on %s: ss -ltnp sport = :%s", id.Name, port)
	} else if c.Text != "" {
		c.Todo = fmt.Sprintf("if the host's address has changed permanently, run: clusterctl member "+
			"address %s IP",
			shellescape.Quote(id.Name))
		if next, _, _ := net.SplitHostPort(id.Next); next != "" {
			c.Todo = fmt.Sprintf("add the new address %s to the host; %s", next, c.Todo)
		}
	}
	if id.Next != "" {
		s.peers.PublishAddress(id.Next) // who has begun since does not know
	}
	s.self.SetCondition(c, "the cluster's port")
}

// hasAddress says whether the host has an address; true also when nobody can say.
func hasAddress(ip netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	return err != nil || !ip.IsValid() || ip.IsLoopback() || slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip.AsSlice())
	})
}

// isAway says whether listening failed because the host does not have the address.
func isAway(err error) bool { return errors.Is(err, syscall.EADDRNOTAVAIL) }

func isTaken(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
