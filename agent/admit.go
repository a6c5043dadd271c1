package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/node"
	"quorate/node/host/statedir"
)

// handleJoin admits a director. It is the one request that needs no key of the member list: the
// token's secret stands for it.
func (s *Server) handleJoin(r *http.Request) (any, error) {
	v, err := s.admit(r)
	if err == nil {
		return v, nil
	}
	e := api.AsError(err)
	switch e.Code {
	case api.CodeUsage, api.CodeConflict, api.CodeDenied:
		return nil, e
	}
	// Why is a matter of this host, and whoever asks may be anybody.
	s.gate.Reject(inbound.NotServed, "", e.Message, r.RemoteAddr)
	return nil, api.Errorf(api.CodeStore, "this member cannot accept joins now").
		WithHint("run clusterctl status on a member to see the cause; fix the cause, then join again")
}

func (s *Server) admit(r *http.Request) (any, error) {
	from := r.RemoteAddr
	if err := s.wrongTokens.Blocked(from, s.self.Now()); err != nil {
		s.gate.Reject(inbound.WrongToken, "", "", from)
		return nil, err
	}
	req, tok, err := readJoin(r)
	if err != nil {
		return nil, err
	}
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), joinBudget)
	defer cancel()
	token, rec, err := findToken(ctx, st, tok)
	if err != nil {
		if api.AsError(err).Code == api.CodeDenied {
			s.wrongTokens.Note(from, s.self.Now())
			s.gate.Reject(inbound.WrongToken, "", "", from)
		}
		return nil, err
	}
	if _, err := identity.Spend(rec, api.Host{Name: req.Name, Address: req.Address}, s.self.Now()); err != nil {
		return nil, err
	}
	if err := fits(r, req, st); err != nil {
		return nil, err
	}
	key := httpreq.Key(r)
	if key == (cluster.Key{}) {
		return nil, api.Errorf(api.CodeUsage,
			"join: the new member presented no Ed25519 key")
	}
	if c := httpreq.Conn(r); c != nil {
		if g, ok := inbound.Of(c); ok {
			s.gate.Conns.Keep(g) // a flood of strangers must not interrupt this
		}
	}
	old, err := s.nameFree(ctx, st, req.Name, req.Address, rec.Replaces)
	if err != nil {
		return nil, err
	}
	if err := callBack(ctx, req.Address, req.Nonce); err != nil {
		return nil, err
	}
	info, err := localstore.ClusterInfo(ctx, st)
	if err != nil {
		return nil, err
	}
	m := cluster.Member{Name: req.Name, Address: req.Address, Key: key, Learner: true, Witness: req.Witness}
	m.ID = enroll.FormerID(localstore.LastRecovery(st), st.Status().Members, m)
	if r := s.self.Trust.Roster(); m.ID == 0 || r.WasRemoved(m.ID) {
		if m.ID, err = identity.NewMemberID(); err != nil {
			return nil, err
		}
	}
	if err := s.claim(ctx, st, m, tok, token, rec); err != nil {
		return nil, err
	}
	if err := s.enter(ctx, r, st, m, old, rec.Replaces); err != nil {
		return nil, err
	}
	s.self.Log.Info("member admitted", "name", m.Name, "address", m.Address, "id", m.ID, "token", tok.Hash()[:12],
		"from", from)
	s.self.Audit(node.Entry{Time: s.self.Now().UTC(), Node: s.self.Name(), Event: node.EventAuditChange,
		Instance: "join token " + tok.Hash()[:12], Trigger: identity.SourceOf(from).String(),
		To: "join " + m.Name + " at " + m.Address, Detail: "done"})
	return s.admission(info, st, m), nil
}

// readJoin reads a request without believing anything of it.
func readJoin(r *http.Request) (req enroll.Request, tok identity.Token, err error) {
	r.Body = http.MaxBytesReader(nil, r.Body, enroll.MaxBody)
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return req, tok, err
	}
	if err := errors.Join(identity.CheckName(req.Name), identity.CheckAddress(req.Address)); err != nil {
		return req, tok, api.Errorf(api.CodeUsage, "%v", err)
	}
	if len(req.Secret) != len(tok.Secret) {
		return req, tok, api.Errorf(api.CodeUsage, "join: the token secret is %d bytes long, expected %d",
			len(req.Secret),
			len(tok.Secret))
	}
	copy(tok.Secret[:], req.Secret)
	return req, tok, nil
}

// fits checks that the program of the new host knows the cluster's rules, and that a witness is of use.
func fits(r *http.Request, req enroll.Request, st storage.Store) error {
	if kv, ok := cluster.LocalKey(st, rules.KeyVersion); ok && !slices.Contains(r.Header.Values(rules.Header),
		string(kv.Value)) {
		return api.Errorf(api.CodeConflict, "%s runs an older version than this cluster requires",
			req.Name).
			WithHint("install the version that the members run (see clusterctl member list), and repeat " +
				"the command")
	}
	switch {
	case !req.Witness:
		return nil
	case storage.EtcdOf(st) != nil:
		return api.Errorf(api.CodeUsage, "a witness (a member that only votes) cannot join this cluster, "+
			"because etcd provides the cluster quorum")
	}
	return rules.Understood(st, 2, "adding a witness")
}

// enter writes a new member into the member list, after those whose place it takes have left it: old, a
// learner of the same name that never came to vote, and the member that the token replaces.
func (s *Server) enter(ctx context.Context, r *http.Request, st storage.Store, m cluster.Member,
	old *cluster.Member, replaces string) error {
	if old != nil {
		if err := st.RemoveMember(ctx, old.ID); err != nil {
			return fmt.Errorf("remove the half-joined %s: %w", old.Name, err)
		}
	}
	if replaces != "" {
		if _, err := s.takeOut(ctx, r, replaces); err != nil && api.AsError(err).Code != api.CodeNotFound {
			return err
		}
	}
	if err := st.AddMember(ctx, m); err != nil {
		return fmt.Errorf("add %s: %w", m.Name, err)
	}
	return nil
}

// admission is what the new member is told.
func (s *Server) admission(info api.ClusterInfo, st storage.Store, m cluster.Member) enroll.Admission {
	members := st.Status().Members
	if !slices.ContainsFunc(members, func(x cluster.Member) bool { return x.ID == m.ID }) {
		members = append(slices.Clone(members), m) // admitted by the leader, not applied here yet
	}
	_, err := os.Stat(s.self.Gens.Policy.String())
	return enroll.Admission{Cluster: info, ID: m.ID, Members: members,
		Policy: !errors.Is(err, fs.ErrNotExist),
		Rules:  statedir.PolicyRules(s.self.Dir), Etcd: storage.EtcdOf(st)}
}

const joinBudget = 20 * time.Second

// claim spends a use of the token and takes the name, both or neither: in the whole cluster one
// host at a time is admitted under a name, and none more than the token allows.
func (s *Server) claim(ctx context.Context, st cluster.Store, m cluster.Member, tok identity.Token,
	token cluster.KV, rec api.TokenRecord) error {
	name := rules.KeyJoins + m.Name
	var rev int64
	if kv, err := st.Get(ctx, name); err == nil {
		rev = kv.ModRev
	} else if !errors.Is(err, cluster.ErrNotFound) {
		return err
	}
	for {
		spent, err := identity.Spend(rec, api.Host{Name: m.Name, Address: m.Address}, s.self.Now())
		if err != nil {
			return err
		}
		res, err := st.Txn(ctx, cluster.Txn{
			If: []cluster.Compare{{Key: name, ModRev: rev}, {Key: token.Key, ModRev: token.ModRev}},
			Then: []cluster.Op{{Key: name, Value: cluster.JSON(m)},
				{Key: token.Key, Value: cluster.JSON(spent)}},
		})
		if err != nil || res.Succeeded {
			return err
		}
		was := token.ModRev
		if token, rec, err = findToken(ctx, st, tok); err != nil {
			return err
		}
		if token.ModRev == was {
			return api.Errorf(api.CodeConflict, "another director is currently joining as %q",
				m.Name).WithHint("give each director its own --name")
		}
	}
}

// findToken reads what the store has of a join token.
func findToken(ctx context.Context, st cluster.Store, t identity.Token) (cluster.KV, api.TokenRecord, error) {
	var rec api.TokenRecord
	kv, err := st.Get(ctx, identity.KeyTokens+t.Hash())
	if errors.Is(err, cluster.ErrNotFound) {
		return kv, rec, api.Errorf(api.CodeDenied,
			"the join token is not known to this cluster: it was revoked, or the cluster has been "+
				"re-created since").
			WithHint("create a new one on any member: clusterctl token create (removing a member revokes " +
				"all tokens)")
	}
	if err != nil {
		return kv, rec, err
	}
	if err := json.Unmarshal(kv.Value, &rec); err != nil {
		return kv, rec, fmt.Errorf("stored token: %w", err)
	}
	return kv, rec, nil
}

// nameFree checks that neither name nor address belongs to a member. A learner of the same name and
// address never got to vote and is whoever asks now (the callback proves the address): it is
// returned to be replaced. Those of the member going are free.
func (s *Server) nameFree(ctx context.Context, st cluster.Store,
	name, address, going string) (replace *cluster.Member, err error) {
	for _, m := range st.Status().Members {
		switch {
		case m.Name == going:
		case m.Name == name && m.Address == address && m.Learner:
			return &m, nil
		case m.Name == name:
			return nil, api.Errorf(api.CodeConflict, "the name %q is taken by the member at %s", name,
				m.Address).
				WithHint("%s", s.instead(ctx, m, "--name, such as "+api.FreeName(name, s.self.HasMember)))
		case m.Address == address:
			return nil, api.Errorf(api.CodeConflict, "the address %s belongs to the member %q", address,
				m.Name).
				WithHint("%s", s.instead(ctx, m, "--address"))
		}
	}
	return nil, nil
}

// instead is what a newcomer can do that wants what a member has. One that lives is not to be
// removed for it.
func (s *Server) instead(ctx context.Context, m cluster.Member, other string) string {
	if slices.ContainsFunc(s.fleet.Reports(ctx), func(r health.Report) bool {
		return r.Member.ID == m.ID && r.Status != nil
	}) {
		return fmt.Sprintf("%s is running: choose another %s", m.Name, other)
	}
	return fmt.Sprintf("choose another %s; if that director is permanently lost, remove it first: "+
		"clusterctl member remove %s",
		other, shellescape.Quote(m.Name))
}

// callBack connects to a joining director's address and expects its nonce.
func callBack(ctx context.Context, address, nonce string) error {
	if len(nonce) != enroll.NonceLen {
		return api.Errorf(api.CodeUsage, "join: the nonce is %d characters long, expected %d", len(nonce),
			enroll.NonceLen)
	}
	fail := func(why any) error {
		return api.Errorf(api.CodeUsage, "this member cannot reach the new member at %s: %v",
			address, why).
			WithHint("--address must be reachable from every member: check that firewalls and routes allow " +
				"TCP connections to that address")
	}
	c, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return fail(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(3 * time.Second))
	b := make([]byte, enroll.NonceLen)
	if _, err := io.ReadFull(c, b); err != nil {
		return fail(err)
	}
	if string(b) != nonce {
		return fail("another program answers there")
	}
	return nil
}
