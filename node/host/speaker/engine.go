package speaker

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/osrg/gobgp/v4/api"
	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/osrg/gobgp/v4/pkg/server"

	"quorate/node/announce"
)

// engine is a GoBGP server with one neighbor and one connection.
type engine struct {
	settings
	wire   *wire
	local  netip.Addr
	server *server.BgpServer
	router offer // set once the session is established

	nextHops    map[bgp.Family]netip.Addr
	communities []string
	loaded      map[netip.Addr]route
}

func newEngine(s settings, w *wire) *engine {
	return &engine{settings: s, wire: w, local: w.LocalAddr().(*net.TCPAddr).AddrPort().Addr(),
		server:   server.NewBgpServer(server.LoggerOption(slog.New(slog.DiscardHandler), nil)),
		nextHops: map[bgp.Family]netip.Addr{}}
}

// establish opens the session. It loads the routes first, so that they precede End-of-RIB.
func (e *engine) establish(ctx context.Context, plan announce.Plan) error {
	ctx, cancel := context.WithTimeoutCause(ctx, openTimeout, errNoOpen)
	defer cancel()
	queue := acceptQueue(e.server)
	go e.server.Serve()
	global := &api.Global{Asn: e.localAS, ListenPort: -1, Families: []uint32{0, 1}, // IPv4 and IPv6 unicast
		RouterId: cmp.Or(e.routerID, defaultRouterID(plan.Director, e.local)).String()}
	if err := e.server.StartBgp(ctx, &api.StartBgpRequest{Global: global}); err != nil {
		return err
	}
	if err := e.load(plan); err != nil {
		return err
	}
	if err := e.server.AddPeer(ctx, &api.AddPeerRequest{Peer: e.neighbor()}); err != nil {
		return err
	}
	if err := e.await(ctx, api.PeerState_SESSION_STATE_ACTIVE); err != nil {
		return err
	}
	queue <- e.wire
	if err := e.await(ctx, api.PeerState_SESSION_STATE_ESTABLISHED); err != nil {
		return err
	}
	e.router = *e.wire.offer.Load()
	return nil
}

func (e *engine) neighbor() *api.Peer {
	hold, restart := uint64(e.holdTime/time.Second), uint32(e.restartTime/time.Second)
	p := &api.Peer{
		Conf:            &api.PeerConf{NeighborAddress: e.addr.Addr().String(), PeerAsn: e.remoteAS},
		Transport:       &api.Transport{PassiveMode: true},
		Timers:          &api.Timers{Config: &api.TimersConfig{HoldTime: hold, KeepaliveInterval: hold / 3}},
		EbgpMultihop:    &api.EbgpMultihop{Enabled: true, MultihopTtl: uint32(e.ttl)},
		GracefulRestart: &api.GracefulRestart{Enabled: restart > 0, RestartTime: restart},
	}
	for _, f := range families {
		family := &api.Family{Afi: api.Family_Afi(f.Afi()), Safi: api.Family_SAFI_UNICAST}
		p.AfiSafis = append(p.AfiSafis, &api.AfiSafi{Config: &api.AfiSafiConfig{Family: family, Enabled: true},
			MpGracefulRestart: &api.MpGracefulRestart{Config: &api.MpGracefulRestartConfig{Enabled: restart > 0}}})
	}
	return p
}

// await polls for a session state. GoBGP's event for "established" comes too early: a route that is added
// right after it can be lost.
func (e *engine) await(ctx context.Context, want api.PeerState_SessionState) error {
	for delay := time.Millisecond; ; delay = min(2*delay, 50*time.Millisecond) {
		var state api.PeerState_SessionState
		err := e.server.ListPeer(ctx, &api.ListPeerRequest{}, func(p *api.Peer) { state = p.State.SessionState })
		if err != nil || state == want {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-e.wire.alive.Done():
			return context.Cause(e.wire.alive)
		case <-time.After(delay):
		}
	}
}

// graceful reports whether the router keeps the routes when the connection closes without a notification.
func (e *engine) graceful() bool { return e.restartTime > 0 && e.router.gracefulRestart }

// close closes the connection without a notification, and frees the server.
func (e *engine) close() {
	_ = e.wire.Close()
	e.server.Stop()
}
