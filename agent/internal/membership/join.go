package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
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
	"quorate/internal/base/ownaddr"
	"quorate/node"
	"quorate/node/host/statedir"
)

// JoinTimeout bounds the admission of a member.
const JoinTimeout = 20 * time.Second

// HandleJoin admits a director. It is the only request that needs no known key; the token's secret
// authenticates it.
func (s *Service) HandleJoin(r *http.Request) (any, error) {
	v, err := s.admit(r)
	if err == nil {
		return v, nil
	}
	e := api.AsError(err)
	switch e.Code {
	case api.CodeUsage, api.CodeConflict, api.CodeDenied:
		return nil, e
	}
	// The caller is not authenticated, so the cause is not disclosed.
	s.Gate.Reject(inbound.NotServed, "", e.Message, r.RemoteAddr)
	return nil, api.Errorf(api.CodeStore, "this member cannot accept joins now").
		WithHint("run clusterctl status on a member to see the cause; fix the cause, then join again")
}

func (s *Service) admit(r *http.Request) (any, error) {
	from := r.RemoteAddr
	if err := s.wrongTokens.Blocked(from, s.Self.Now()); err != nil {
		s.Gate.Reject(inbound.WrongToken, "", "", from)
		return nil, err
	}
	req, tok, err := readJoin(r)
	if err != nil {
		return nil, err
	}
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), JoinTimeout)
	defer cancel()
	if len(req.Proof) > 0 {
		return s.proveSecret(ctx, r, st, req.Proof)
	}
	token, rec, err := findToken(ctx, st, tok)
	if err != nil {
		if api.AsError(err).Code == api.CodeDenied {
			s.wrongTokens.Note(from, s.Self.Now())
			s.Gate.Reject(inbound.WrongToken, "", "", from)
		}
		return nil, err
	}
	if _, err := identity.Spend(rec, api.Host{Name: req.Name, Address: req.Address}, s.Self.Now()); err != nil {
		return nil, err
	}
	if err := checkCompatible(r, req, st); err != nil {
		return nil, err
	}
	key := httpreq.Key(r)
	if key == (cluster.Key{}) {
		return nil, api.Errorf(api.CodeUsage,
			"join: the new member presented no Ed25519 key")
	}
	if c := httpreq.Conn(r); c != nil {
		if g, ok := inbound.Of(c); ok {
			s.Gate.Conns.Keep(g) // a flood of strangers must not interrupt this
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
	if r := s.Self.Trust.Roster(); m.ID == 0 || r.WasRemoved(m.ID) {
		if m.ID, err = identity.NewMemberID(); err != nil {
			return nil, err
		}
	}
	if err := s.claim(ctx, st, m, tok, token, rec); err != nil {
		return nil, err
	}
	if err := s.addMember(ctx, r, st, m, old, rec.Replaces); err != nil {
		return nil, err
	}
	s.Self.Log.Info("member admitted", "name", m.Name, "address", m.Address, "id", m.ID, "token", tok.Hash()[:12],
		"from", from)
	s.Self.Audit(node.Entry{Time: s.Self.Now().UTC(), Node: s.Self.Name(), Event: node.EventAuditChange,
		Instance: "join token " + tok.Hash()[:12], Trigger: identity.SourceOf(from).String(),
		To: "join " + m.Name + " at " + m.Address, Detail: "done"})
	return s.admission(info, st, m), nil
}

// readJoin decodes and validates a join request.
func readJoin(r *http.Request) (req enroll.Request, tok identity.Token, err error) {
	r.Body = http.MaxBytesReader(nil, r.Body, enroll.MaxBody)
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return req, tok, err
	}
	if err := errors.Join(identity.CheckName(req.Name), identity.CheckAddress(req.Address)); err != nil {
		return req, tok, api.Errorf(api.CodeUsage, "%v", err)
	}
	if len(req.Proof) == 0 && len(req.Secret) != len(tok.Secret) {
		return req, tok, api.Errorf(api.CodeUsage, "join: the token secret is %d bytes long, expected %d",
			len(req.Secret),
			len(tok.Secret))
	}
	copy(tok.Secret[:], req.Secret)
	return req, tok, nil
}

// checkCompatible checks that the new host supports the store's schema version, and that a witness
// makes sense in this cluster.
func checkCompatible(r *http.Request, req enroll.Request, st storage.Store) error {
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
		return api.Errorf(api.CodeUsage, "a witness (a member that only votes) cannot join this cluster: "+
			"with an external etcd, members do not vote")
	}
	return rules.Understood(st, 2, "adding a witness")
}

// addMember adds m to the member list. It first removes the members that m replaces: old, a learner
// of the same name that never became a voter, and the member named by the token.
func (s *Service) addMember(ctx context.Context, r *http.Request, st storage.Store, m cluster.Member,
	old *cluster.Member, replaces string) error {
	if old != nil {
		if err := st.RemoveMember(ctx, old.ID); err != nil {
			return fmt.Errorf("cannot clean up after the failed join of %s: %w", old.Name, err)
		}
	}
	if replaces != "" {
		if _, err := s.remove(ctx, r, replaces); err != nil && api.AsError(err).Code != api.CodeNotFound {
			return err
		}
	}
	if err := s.Overrides.EndEvacuation(ctx, st, m.Name); err != nil {
		s.Self.Log.Warn("the new member may appear drained for up to a minute: cannot clear any drain "+
			"left over from a removed member with the same name", "name", m.Name, "error", err)
	}
	if err := st.AddMember(ctx, m); err != nil {
		return fmt.Errorf("cannot add %s to the member list: %w", m.Name, err)
	}
	return nil
}

// admission builds the reply to the new member.
func (s *Service) admission(info api.ClusterInfo, st storage.Store, m cluster.Member) enroll.Admission {
	members := st.Status().Members
	if !slices.ContainsFunc(members, func(x cluster.Member) bool { return x.ID == m.ID }) {
		members = append(slices.Clone(members), m) // admitted by the leader, not applied here yet
	}
	_, err := os.Stat(s.Self.Gens.Policy.String())
	return enroll.Admission{Cluster: info, ID: m.ID, Members: members,
		Policy: !errors.Is(err, fs.ErrNotExist),
		Rules:  statedir.PolicyRules(s.Self.Dir), Etcd: storage.EtcdOf(st)}
}

// claim spends one use of the token and reserves the name in one transaction. So only one host at a
// time is admitted under a name, and no more hosts than the token allows.
func (s *Service) claim(ctx context.Context, st cluster.Store, m cluster.Member, tok identity.Token,
	token cluster.KV, rec api.TokenRecord) error {
	name := rules.KeyJoins + m.Name
	var rev int64
	if kv, err := st.Get(ctx, name); err == nil {
		rev = kv.ModRev
	} else if !errors.Is(err, cluster.ErrNotFound) {
		return err
	}
	for {
		spent, err := identity.Spend(rec, api.Host{Name: m.Name, Address: m.Address}, s.Self.Now())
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

// findToken reads the record of a join token.
func findToken(ctx context.Context, st cluster.Store, t identity.Token) (cluster.KV, api.TokenRecord, error) {
	var rec api.TokenRecord
	kv, err := st.Get(ctx, identity.KeyTokens+t.Hash())
	if errors.Is(err, cluster.ErrNotFound) {
		return kv, rec, api.Errorf(api.CodeDenied,
			"the join token is not known to this cluster: it was revoked, or the cluster has been "+
				"re-created since").
			WithHint("create a new token on any member: clusterctl token create (tokens are revoked " +
				"whenever a member is removed)")
	}
	if err != nil {
		return kv, rec, err
	}
	if err := json.Unmarshal(kv.Value, &rec); err != nil {
		return kv, rec, fmt.Errorf("stored token: %w", err)
	}
	return kv, rec, nil
}

// nameFree checks that neither name nor address belongs to a member other than leaving. A learner
// with the same name and address is an earlier attempt of the caller (the callback proves the
// address), and is returned to be replaced.
func (s *Service) nameFree(ctx context.Context, st cluster.Store,
	name, address, leaving string) (replace *cluster.Member, err error) {
	for _, m := range st.Status().Members {
		switch {
		case m.Name == leaving:
		case m.Name == name && m.Address == address && m.Learner:
			return &m, nil
		case m.Name == name:
			return nil, api.Errorf(api.CodeConflict, "the name %q is taken by the member at %s", name,
				m.Address).
				WithHint("%s", s.conflictHint(ctx, m, "--name, such as "+api.FreeName(name, s.Self.HasMember)))
		case m.Address == address:
			return nil, api.Errorf(api.CodeConflict, "the address %s belongs to the member %q", address,
				m.Name).
				WithHint("%s", s.conflictHint(ctx, m, "--address"))
		}
	}
	return nil, nil
}

// conflictHint suggests what to do when m has the name or address that a new member wants. It
// suggests removing m only if m is not running.
func (s *Service) conflictHint(ctx context.Context, m cluster.Member, other string) string {
	if slices.ContainsFunc(s.Fleet.Reports(ctx), func(r health.Report) bool {
		return r.Member.ID == m.ID && r.Status != nil
	}) {
		return fmt.Sprintf("%s is running: choose another %s", m.Name, other)
	}
	return fmt.Sprintf("choose another %s. Or, if the existing member is permanently lost, remove it "+
		"first: clusterctl member remove %s",
		other, shellescape.Quote(m.Name))
}

// callBack connects to a joining director's address and expects its nonce.
func callBack(ctx context.Context, address, nonce string) error {
	if len(nonce) != enroll.NonceLen {
		return api.Errorf(api.CodeUsage, "join: the nonce is %d characters long, expected %d", len(nonce),
			enroll.NonceLen)
	}
	fail := func(why any) error {
		return api.Errorf(api.CodeUsage, "the cluster cannot connect to the joining host at %s: %v",
			address, why).
			WithHint("every member must be able to connect to this host's --address; check the firewalls and routes")
	}
	c, err := ownaddr.Dialer(3*time.Second).DialContext(ctx, "tcp", address)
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
