package demo

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"quorate/api"
	"quorate/internal/base/sibling"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/routerlab"
	"quorate/node/announce"
	"quorate/sim/netns"
)

const (
	routerDir  = netns.Scratch + "/router"
	routeLimit = time.Minute
)

// completeECMP checks that the programs for BGP are installed, and picks the router.
func (o *Options) completeECMP() error {
	switch kind := routerlab.Kind(o.Router); {
	case !o.ECMP && kind != "":
		return errors.New("--router needs --ecmp")
	case !o.ECMP:
		return nil
	case kind == routerlab.FRR, kind == routerlab.BIRD:
		if err := kind.Available(); err != nil {
			return fmt.Errorf("--router %s: %w", kind, err)
		}
	case kind != "":
		return fmt.Errorf("--router %q: want frr or bird", kind)
	case routerlab.BIRD.Available() == nil: // it starts faster
		o.Router = string(routerlab.BIRD)
	case routerlab.FRR.Available() == nil:
		o.Router = string(routerlab.FRR)
	default:
		return errors.New("--ecmp needs a router, but neither FRR nor BIRD 2 is installed\n" +
			"  remedy: install the package frr or bird2")
	}
	if _, err := sibling.Find(filepath.Dir(o.programs.Clusterd), sibling.Clusterbgp); err != nil {
		return fmt.Errorf("%w\n  remedy: %s", err, sibling.Remedy)
	}
	return nil
}

// startRouter starts a router that accepts every possible director.
func (l *ECMPLab) startRouter(ctx context.Context) (err error) {
	o := routerlab.Options{Kind: routerlab.Kind(l.s.Router), Dir: routerDir, AS: routerAS, GracefulRestart: true,
		BFDInterval: bfdInterval, BFDMultiplier: bfdMultiplier}
	for i := range maxDirectors {
		o.Neighbors = append(o.Neighbors,
			routerlab.Neighbor{Addr: lanAddr(firstDirector+i, false), AS: directorAS, BFD: true})
	}
	l.router, err = routerlab.Start(ctx, routerlab.On(l.Host(routerName)), o)
	return err
}

// hopName returns the director that has an address, or else the address.
func hopName(hop netip.Addr) string {
	for i := range maxDirectors {
		// A link-local address ends like the MAC address, which ends like the IPv4 address.
		last := firstDirector + i
		if hop == lanAddr(last, hop.Is6()) || hop.IsLinkLocalUnicast() && int(hop.As16()[15]) == last {
			return directorName(i)
		}
	}
	return hop.String()
}

// WaitRoutes waits until the router's kernel routes every VIP to exactly these directors, given in order.
func (l *ECMPLab) WaitRoutes(ctx context.Context, directors ...string) error {
	check := func() error {
		for _, s := range l.services {
			hops, err := routerlab.NextHops(s.VIP)
			if err != nil {
				return err
			}
			var got []string
			for _, hop := range hops {
				got = append(got, hopName(hop))
			}
			if slices.Sort(got); !slices.Equal(got, directors) {
				return fmt.Errorf("it routes %s to %v", s.VIP, got)
			}
		}
		return nil
	}
	return l.Host(routerName).Do(func() error {
		return poll.Until(ctx, routeLimit, fmt.Sprintf("the router to use %v", directors), check)
	})
}

// Status returns a director's BGP sessions and routes.
func (l *ECMPLab) Status(ctx context.Context, name string) (*announce.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, routeLimit)
	defer cancel()
	c := api.NewClient(l.s.director(name).Socket())
	defer c.Close()
	st, err := c.Node(ctx)
	if err != nil {
		return nil, err
	}
	if st.BGP == nil {
		return nil, fmt.Errorf("%s reports no BGP status", name)
	}
	return st.BGP, nil
}

// WaitReady waits until every director has BGP and BFD up and has finished starting. The router's table
// does not show that: directors that start together also have equal routes.
func (l *ECMPLab) WaitReady(ctx context.Context) error {
	return poll.Until(ctx, routeLimit, "the directors to be ready", func() error {
		for _, d := range l.Directors() {
			st, err := l.Status(ctx, d)
			if err != nil {
				return err
			}
			if len(st.Sessions) != 1 || !st.Sessions[0].Up || st.Sessions[0].BFD != "up" {
				return fmt.Errorf("%s has the sessions %+v", d, st.Sessions)
			}
			for _, r := range st.Routes {
				if r.State == announce.Starting || r.State == announce.NoSession {
					return fmt.Errorf("%s %s", d, r.State.Reason())
				}
			}
		}
		return nil
	})
}
