package agent

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/workers"
	"quorate/agent/metrics"
	"quorate/agent/push"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/stream"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// openStreams prepares the lines to the other members. What a worker publishes goes to the workers
// of the same kind on all of them.
func (s *Server) openStreams() {
	saved, _ := s.self.Gens.Neighbours() // or they say it anew
	for _, n := range saved {
		s.setSources(n.Name, n.Sources)
	}
	s.fleet = &fleet.Members{Self: s.self.ID, Trust: s.self.Trust, Now: s.self.Now, Own: s.nodeStatus,
		Sources: s.sourcesOf, Ping: s.workers.Ping, Next: s.nextOf}
	s.streams = stream.New(stream.Config{Self: s.self.ID().ID, Heard: s.hear, Answer: s.answerMember,
		Logger: s.self.Log.With("part", "stream"),
		Dial: func(ctx context.Context, m cluster.Member) (net.Conn, error) {
			return s.fleet.Dial(ctx, m.ID, m.Address, identity.ProtoStream)
		}})
	s.fleet.Streams = s.streams
}

// hear takes what another member says. What nobody here wants is for the checker worker; if that does
// not fit into its queue, it is said again.
func (s *Server) hear(from cluster.Member, topic string, data []byte) {
	switch topic {
	case topicMACs:
		s.receiveMACs(from, data)
	case topicSources:
		s.hearSources(from, data)
	case topicRuns:
		s.hearRuns(from, data)
	case topicAddress:
		s.hearNext(from, data)
	case metrics.TopicOwns:
		if err := s.metrics.Hear(from.Name, data); err != nil {
			s.self.Log.Warn("ignoring an invalid ownership report from a member", "member", from.Name, "error", err)
		}
	case topicAlerts:
		if err := s.messenger.Hear(data); err != nil {
			s.self.Log.Warn("ignoring an invalid record of sent notifications from a member", "member", from.Name, "error", err)
		}
	default:
		_ = s.workers.Send(workers.Checker, supervisor.Message{Kind: supervisor.KindState, Member: from.Name,
			Topic: topic, Data: data})
	}
}

// streamTo has lines to the members that there are, and tells the checker worker who they are.
func (s *Server) streamTo(members []cluster.Member) {
	s.streams.SetMembers(members)
	m := supervisor.Message{Kind: supervisor.KindMembers, Member: s.self.Name()}
	for _, o := range members {
		if !o.Witness { // which checks nothing
			m.Members = append(m.Members, o.Name)
		}
	}
	err := s.workers.Send(workers.Checker, m)
	if err != nil {
		s.self.Log.Debug("cannot send the member list to a worker; retrying", "worker", workers.Checker, "error", err)
	}
	s.owesMembers.Store(err != nil)
}

// answerMember serves a request that came over a standing connection, as if it had come by one of
// its own.
func (s *Server) answerMember(ctx context.Context, _ cluster.Member, conn net.Conn,
	question []byte) ([]byte, error) {
	req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(question)))
	if err != nil {
		return nil, err
	}
	c, ok := conn.(*tls.Conn)
	if !ok {
		return nil, errors.New("the connection does not use TLS")
	}
	state := c.ConnectionState()
	req.TLS, req.RemoteAddr = &state, conn.RemoteAddr().String()
	w := &recorded{header: http.Header{}, status: http.StatusOK}
	s.forMembers.ServeHTTP(w, req.WithContext(httpreq.WithConn(ctx, conn)))
	res := http.Response{StatusCode: w.status, ProtoMajor: 1, ProtoMinor: 1, Header: w.header,
		Body: io.NopCloser(&w.body), ContentLength: int64(w.body.Len())}
	var out bytes.Buffer
	err = res.Write(&out)
	return out.Bytes(), err
}

// recorded is an answer that is sent when it is complete.
type recorded struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (r *recorded) Header() http.Header         { return r.header }
func (r *recorded) WriteHeader(status int)      { r.status = status }
func (r *recorded) Write(b []byte) (int, error) { return r.body.Write(b) }

// topicSources is from which addresses a director sends adverts. The vrrp workers of the others
// know its adverts by them, also while it hears nothing of the cluster.
const topicSources = "sources"

// topicRuns is which generation its vrrp worker runs: while others run another one, adverts may
// look different, see node.Former.
const topicRuns = "runs"

// tellSources says so with every status of the vrrp worker. An instance that is to come sends from
// another address of this host: the others are to know that one before.
func (s *Server) tellSources(list []node.InstanceStatus) {
	s.publishMACs(list)
	own, _ := net.InterfaceAddrs()
	sources := sourcesOf(list, own)
	s.setSources(s.self.Name(), sources)
	if err := s.streams.Publish(topicSources, cluster.JSON(sources)); err != nil {
		s.self.Log.Warn("cannot publish this director's advert source addresses", "error", err)
	}
}

// sourcesOf are the addresses from which instances send adverts, and then the others of the host
// that are not virtual.
func sourcesOf(list []node.InstanceStatus, own []net.Addr) (sources []netip.Addr) {
	virtual := map[string]bool{}
	add := func(a netip.Addr) {
		if a.IsValid() && !a.IsLoopback() && !virtual[a.String()] && !slices.Contains(sources, a) &&
			len(sources) < push.MaxAddresses {
			sources = append(sources, a)
		}
	}
	for _, i := range list {
		for _, v := range slices.Concat(i.VIPs, i.Excluded) {
			virtual[v] = true
		}
	}
	for _, i := range list {
		add(i.Source)
	}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			add(p.Addr().Unmap().WithZone(""))
		}
	}
	return sources
}

// hearSources takes what another member says of itself.
func (s *Server) hearSources(from cluster.Member, data []byte) {
	var sources []netip.Addr
	if err := json.Unmarshal(data, &sources); err != nil || len(sources) > push.MaxAddresses {
		s.self.Log.Warn("ignoring invalid advert source addresses from a member", "member", from.Name, "error", err)
		return
	}
	s.setSources(from.Name, sources)
}

func (s *Server) setSources(name string, sources []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sources == nil {
		s.sources = map[string][]netip.Addr{}
	}
	if len(sources) > 0 { // else it is about to start
		s.sources[name] = sources
	}
}

// sourcesOf are the addresses from which a member sends adverts, or did when it was heard last.
func (s *Server) sourcesOf(name string) []netip.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.sources[name])
}

// ofMember says whether adverts from an address are a member's own.
func (s *Server) ofMember(a netip.Addr) bool {
	return slices.ContainsFunc(s.self.Members(), func(m cluster.Member) bool { return s.sends(m, a) })
}

func (s *Server) sends(m cluster.Member, a netip.Addr) bool {
	return health.Report{Member: m, Sources: s.sourcesOf(m.Name)}.Sends(a)
}

// tellRuns says which generation this director runs.
func (s *Server) tellRuns(generation int64) {
	if err := s.streams.Publish(topicRuns, cluster.JSON(generation)); err != nil {
		s.self.Log.Warn("cannot publish which generation this director runs", "error", err)
	}
}

// hearRuns takes what another member says of that. It counts until it says something else.
func (s *Server) hearRuns(from cluster.Member, data []byte) {
	var n int64
	if err := json.Unmarshal(data, &n); err != nil || n < 1 {
		s.self.Log.Warn("ignoring an invalid generation report from a member", "member", from.Name, "error", err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs == nil {
		s.runs = map[string]int64{}
	}
	s.runs[from.Name] = n
}

// neighbourhood is what the vrrp worker knows of the other members; runTrust's.
type neighbourhood struct {
	list   []node.Neighbour
	saved  bool // and it was told to read that
	quorum time.Time
}

// alone says whether this director has had no majority for a while. Who belongs to the cluster may
// have changed meanwhile.
func (n *neighbourhood) alone(s *Server) bool {
	if st := s.store.Current(); st != nil && st.Status().HasQuorum {
		n.quorum = time.Now()
	}
	return time.Since(n.quorum) > 3*time.Second
}

// know brings it up to date. What a member has said counts until it says something else.
func (n *neighbourhood) know(s *Server) {
	if !s.workers.Has(workers.VRRP) {
		return
	}
	if n.list == nil {
		n.list, _ = s.self.Gens.Neighbours() // or they are written anew
	}
	list, alone := []node.Neighbour{}, n.alone(s)
	s.mu.Lock()
	for _, m := range s.self.Members() {
		if m.Witness || m.Name == s.self.Name() {
			continue
		}
		o := node.Neighbour{Name: m.Name, Host: api.HostOf(m), Sources: s.sources[m.Name],
			Generation: s.runs[m.Name], Doubtful: alone, MACs: s.macs[m.Name]}
		at := slices.IndexFunc(n.list, func(o node.Neighbour) bool { return o.Name == m.Name })
		if at >= 0 && o.Generation == 0 {
			o.Generation = n.list[at].Generation
		}
		list = append(list, o)
	}
	s.mu.Unlock()
	if n.saved && reflect.DeepEqual(list, n.list) {
		return
	}
	n.list = list
	_, err := s.self.Gens.SaveNeighbours(list)
	if err == nil {
		err = s.workers.Send(workers.VRRP, supervisor.Message{Kind: supervisor.KindMembers})
	}
	if n.saved = err == nil; !n.saved {
		s.self.Log.Debug("cannot send the member list to the vrrp worker; retrying", "error", err)
	}
}
