package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/local"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/node"
)

// announceTimeout is how long a request waits for the cluster to learn a new address or key.
const announceTimeout = 10 * time.Second

// HandleAddress changes a member's cluster address. The request is forwarded to that member,
// because only it knows when its host has the address. Its store then announces the change.
func (s *Service) HandleAddress(r *http.Request, req api.AddressRequest) (any, error) {
	httpreq.Describe(r, "member address %s %s", r.PathValue("name"), req.Address)
	if err := identity.CheckAddress(req.Address); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	name := r.PathValue("name")
	member, err := s.member(name)
	if err != nil {
		return nil, err
	}
	var res api.AddressResult
	if member.ID == s.Self.ID().ID {
		res, err = s.changeOwnAddress(r, req.Address)
	} else {
		res, err = s.changeOtherAddress(r.Context(), member, req.Address)
	}
	mayGetKnown := member.ID == s.Self.ID().ID || s.hasQuorum()
	if err == nil && res.Here && mayGetKnown && !s.Auth.IsMember(r) {
		res.Known = s.awaitAddress(r.Context(), name, req.Address)
	}
	return res, err
}

func (s *Service) changeOwnAddress(r *http.Request, address string) (api.AddressResult, error) {
	res := api.AddressResult{Name: s.Self.Name(), Address: address,
		Here: local.HasAddress(api.HostOf(cluster.Member{Address: address}))}
	for _, m := range s.Self.Members() {
		if m.Name == res.Name || !api.SameAddress(m.Address, address) {
			continue
		}
		// Hosts can swap their addresses, and the list cannot know that yet.
		if !res.Here || s.Locator.AnswersAt(r.Context(), m, address) {
			return res, api.Errorf(api.CodeConflict, "the address %s is already used by %s", address, m.Name)
		}
	}
	if err := s.Locator.Claim(r.Context()); err != nil {
		return res, err
	}
	s.Self.Log.Info("changing this director's address", "address", address, "by", s.Auth.Author(r, ""))
	return res, s.setNextAddress(address)
}

// changeOtherAddress forwards the request. If the member cannot be reached, it may have moved already, as this director
// may have. Then neither knows where the other is, and this director looks for the member at the given address.
func (s *Service) changeOtherAddress(ctx context.Context, m cluster.Member,
	address string) (api.AddressResult, error) {
	if c := s.Locator.Clone(); c != nil {
		return api.AddressResult{}, c.Refusal()
	}
	res := api.AddressResult{Name: m.Name, Address: address, Here: s.Locator.AnswersAt(ctx, m, address)}
	if (res.Here || !s.hasQuorum()) && !s.Locator.AnswersAt(ctx, m, m.Address) {
		if err := s.Locator.Expect(m, address); err != nil {
			return res, api.Errorf(api.CodeStore, "the new address cannot be saved: %v", err)
		}
		s.Locator.Survey(ctx)
		res.Sought = !res.Here
		return res, nil
	}
	if res.Here && !s.hasQuorum() { // it would refuse the request, and listens there already
		return res, nil
	}
	res, err := s.Fleet.Client(m).SetAddress(ctx, m.Name, address)
	if err == nil {
		return res, nil
	}
	if c := api.AsError(err).Code; c == api.CodeUnreachable || c == api.CodeTimeout || c == api.CodeNoQuorum {
		err = api.Errorf(c, "%v", err).
			WithHint("if %[1]s already has its new address, run this command on %[1]s itself", m.Name)
	}
	return res, err
}

func (s *Service) hasQuorum() bool {
	st := s.Store.Current()
	return st != nil && st.Status().HasQuorum
}

// setNextAddress saves the address that Listen should switch to.
func (s *Service) setNextAddress(address string) error {
	next := *s.Self.ID()
	if next.Next = address; next.Next == next.Address {
		next.Next = "" // this cancels a pending change
	}
	if err := next.Save(); err != nil {
		return api.Errorf(api.CodeStore, "the new address cannot be saved: %v", err)
	}
	s.Self.SetID(&next)
	s.Peers.PublishAddress(cmp.Or(next.Next, next.Address))
	return nil
}

// awaitAddress waits until the member list has the new address.
func (s *Service) awaitAddress(ctx context.Context, name, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for began := time.Now(); ; {
		if m, _ := s.Self.Member(name); api.SameAddress(m.Address, address) {
			return true
		}
		isAlone := time.Since(began) > 3*listenInterval && !s.Locator.HasContact() && !s.hasQuorum()
		if isAlone || !pulse.Sleep(ctx, 50*time.Millisecond) {
			return false
		}
	}
}

// listenInterval is how often Listen retries. The delay also lets the reply to an address change go
// out before the connections to the old address are closed.
const listenInterval = time.Second

// addressCheckEvery is the number of those rounds between checks of the host's addresses.
const addressCheckEvery = 5

// Listen opens the cluster port on the current and the pending address as soon as the host has
// them, and passes each listener to serve. first, if not nil, is already open. An old address stays
// open until clusterd restarts, because other members may still use it.
func (s *Service) Listen(ctx context.Context, first net.Listener, serve func(net.Listener)) {
	open := map[string]bool{}
	listen := func(l net.Listener, address string) {
		open[address] = true
		context.AfterFunc(ctx, func() { _ = l.Close() })
		serve(l)
	}
	if first != nil {
		listen(first, s.Self.ID().Address)
	}
	for round, missing := 0, false; ; round++ {
		id := s.Self.ID()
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
			s.switchAddress(id)
			continue
		}
		if ctx.Err() == nil && (failed != nil || missing || round%addressCheckEvery == 0) {
			missing = IsMissing(id, failed)
			s.Locator.SetMissing(missing)
			s.reportReachability(id, failed)
		}
		if !pulse.Sleep(ctx, pulse.Next(listenInterval)) {
			return
		}
	}
}

// switchAddress makes the pending address the current one.
func (s *Service) switchAddress(was *identity.Identity) {
	id := *was
	id.Address, id.Next = id.Next, ""
	if err := id.Save(); err != nil {
		s.Self.Log.Error("cannot save the new address; it applies only until clusterd restarts", "error", err)
	}
	if !s.Self.SwapID(was, &id) {
		return // the identity has changed again
	}
	s.Self.Log.Info("this director's address has changed", "address", id.Address, "before", was.Address)
	s.Store.Reopen()
}

// reportReachability sets a condition if the host lacks the cluster address, or another program
// uses the port.
func (s *Service) reportReachability(id *identity.Identity, failed error) {
	c := node.Condition{Kind: node.EventPortAddress}
	change := "clusterctl member address " + shellescape.Quote(id.Name) + " IP"
	switch host := api.HostOf(id.Self()); {
	case !local.HasAddress(host):
		c.Text = fmt.Sprintf("this director is unreachable because its cluster address %s is not configured on "+
			"any interface", id.Address)
		c.Todo = "if the host's address has changed permanently, run: " + change
		if guess := s.Locator.Guess(); guess != "" {
			c.Todo = "if the host's address has changed permanently, run: " +
				shellescape.QuoteCommand(api.AddressCommand(id.Name, guess))
		}
		if next, _, _ := net.SplitHostPort(id.Next); next != "" {
			c.Todo = fmt.Sprintf("a change of the cluster address to %s is pending. Add that address to "+
				"an interface, or choose a different one: %s", next, change)
		}
	case failed != nil:
		c.Text = fmt.Sprintf("this director is unreachable at its cluster address %s: %v", id.Address, failed)
		c.Todo = "fix that error, or choose another address or port: " + change + ":PORT"
	}
	if isTaken(failed) { // any local user can take the port while clusterd is stopped
		_, port, _ := net.SplitHostPort(id.Address)
		c.Text = fmt.Sprintf("this director is unreachable at its cluster address %s: another program "+
			"is using that port", id.Address)
		c.Todo = "stop that program; to find it, run as root: ss -ltnp sport = :" + port
	}
	if id.Next != "" {
		s.Peers.PublishAddress(id.Next) // for members that have started since
	}
	if s.Self.IsClone() { // the address belongs to its original
		c.Text = ""
	}
	s.Self.SetCondition(c, "the cluster port")
}

// IsMissing reports whether the host lacks its cluster address, given the error from opening the port. With
// ip_nonlocal_bind there is no error, and for a host name there is only the error.
func IsMissing(id *identity.Identity, failed error) bool {
	return errors.Is(failed, syscall.EADDRNOTAVAIL) || !local.HasAddress(api.HostOf(id.Self()))
}

// IsTemporary reports whether Listen retries after this error from opening the port: the host lacks
// the address, or the port is in use.
func IsTemporary(err error) bool { return errors.Is(err, syscall.EADDRNOTAVAIL) || isTaken(err) }

func isTaken(err error) bool { return errors.Is(err, syscall.EADDRINUSE) }
