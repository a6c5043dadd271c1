package enroll

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"quorate/agent/identity"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/internal/program/memberkey"
	"quorate/node/host/statedir"
)

// JoinOptions says where and as whom to join.
type JoinOptions struct {
	Token    string
	Secret   string   // a join secret, instead of Token
	Members  []string // with Secret: host:port of the members to ask
	Name     string
	Address  string // host:port where the other members will reach this one
	StateDir string
	Storage  storage.Maker // nil: raft
	Witness  bool          // it only votes
	Timeout  time.Duration
	Now      func() time.Time
	// Lacks hears of lines that the script policy of the admitting member has and this host's has
	// not. They are for root of this host to judge: a policy that came over the network would be
	// none.
	Lacks func(rules []string)
}

func (o JoinOptions) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if o.Timeout <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, o.Timeout)
}

// Request is the body of POST /api/v1/join. The new member's key is the one that its connection
// shows. Nonce is what its address answers when the admitting member connects back: proof that the
// address leads to whoever holds the token.
type Request struct {
	Secret  []byte `json:"secret"`
	Name    string `json:"name"`
	Address string `json:"address"`
	Nonce   string `json:"nonce"`
	Witness bool   `json:"witness,omitempty"` // only under version 2 of the rules
	// Proof replaces Secret and Nonce in the first request of a host that has a join secret. The answer
	// then holds only the member's proof.
	Proof []byte `json:"proof,omitempty"`
}

// MaxBody is ample for a Request. Anybody can send one, so nothing longer is read.
const MaxBody = 2 << 10

// Admission is the answer to a Request.
type Admission struct {
	Cluster api.ClusterInfo  `json:"cluster"`
	ID      uint64           `json:"id,string"`
	Members []cluster.Member `json:"members"` // the new one included
	// Etcd is where the cluster keeps its store, with what opens it; nil: the members have it.
	Etcd   *storage.EtcdAccess `json:"etcd,omitempty"`
	Policy bool                `json:"policy"` // who admits has a script policy, and so shall who joins
	Rules  []string            `json:"rules,omitempty"`
	Proof  []byte              `json:"proof,omitempty"` // see Request.Proof
}

// NonceLen is the length of a Nonce in hexadecimal.
const NonceLen = 32

// Join makes this host a member: it asks a member named in the token, which checks the token,
// connects back to Address, and adds the member with its key as a learner. Nothing is written
// before all of that has succeeded.
func Join(ctx context.Context, o JoinOptions) (*identity.Identity, error) {
	tok, err := o.token()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(identity.CheckName(o.Name), identity.CheckAddress(o.Address)); err != nil {
		return nil, api.Errorf(api.CodeUsage, "%v", err)
	}
	if err := identity.CheckFree(o.StateDir); err != nil {
		return nil, err
	}
	if err := identity.CheckWritable(o.StateDir, 64<<10); err != nil {
		return nil, api.Errorf(api.CodeUsage, "the state directory cannot be written: %v",
			err).WithHint("free disk space or use another --state-dir; nothing was changed")
	}
	ctx, cancel := o.withTimeout(ctx)
	defer cancel()
	nonce := make([]byte, NonceLen/2)
	_, _ = rand.Read(nonce) // it never fails
	req := Request{Secret: tok.Secret[:], Name: o.Name, Address: o.Address,
		Nonce: hex.EncodeToString(nonce), Witness: o.Witness}
	id := &identity.Identity{Name: o.Name, Address: o.Address, Witness: o.Witness, JoinedWith: o.credentials(tok)}
	if id.Key, err = memberkey.New(); err != nil {
		return nil, err
	}
	if id.Cert, err = memberkey.Certificate(id.Key, o.Name); err != nil {
		return nil, err
	}
	if err := findMember(ctx, o, &tok, id.Cert); err != nil {
		return nil, err
	}
	stop, err := answerCallback(ctx, o.Address, req.Nonce)
	if err != nil {
		return nil, err
	}
	defer stop()
	resp, err := askToJoin(ctx, tok, req, id.Cert)
	if e := api.AsError(err); e != nil && e.Code == api.CodeDenied && o.Secret != "" {
		err = e.WithHint("renew the join secret on a member: clusterctl token create --secret-file FILE --uses N")
	}
	if err != nil {
		return nil, err
	}
	id.Cluster, id.ID, id.Roster.Members = resp.Cluster, resp.ID, resp.Members
	if err := id.Check(); err != nil {
		return nil, fmt.Errorf("invalid response from the member: %w", err)
	}
	st := storage.Or(o.Storage)
	if resp.Policy {
		_, err = statedir.WritePolicy(o.StateDir, !slices.ContainsFunc(resp.Rules,
			func(r string) bool { return strings.HasPrefix(r, "read ") }))
	}
	if resp.Etcd != nil {
		st = storage.Production{Etcd: resp.Etcd}
	}
	if err := errors.Join(err, id.Write(o.StateDir, func(dir string) error {
		return st.InitMember(dir, id.Self())
	})); err != nil {
		return nil, api.Errorf(api.CodeInternal,
			"%s was admitted, but its state directory could not be written: %v", o.Name, err).
			WithHint("make %s writable, then run the same join command again",
				o.StateDir)
	}
	has := statedir.PolicyRules(o.StateDir)
	lacks := slices.DeleteFunc(resp.Rules, func(r string) bool { return slices.Contains(has, r) })
	if o.Lacks != nil && len(has) > 0 && len(lacks) > 0 && !o.Witness {
		o.Lacks(lacks)
	}
	return id, nil
}

// answerCallback listens on address until stop is called and says nonce to whoever connects.
func answerCallback(ctx context.Context, address, nonce string) (stop func(), err error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, api.Errorf(api.CodeUsage, "cannot listen on %s: %v", address, err).
			WithHint("use an --address that this host has and that the other members can reach. If " +
				"clusterd is using the port, stop clusterd first")
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_ = c.SetDeadline(time.Now().Add(2 * time.Second))
			_, _ = io.WriteString(c, nonce)
			_ = c.Close()
		}
	}()
	return func() { _ = l.Close(); <-done }, nil
}

// joinRounds is how often the token's members are asked: one that is busy, or flooded with
// connections, may have dropped ours.
const joinRounds = 4

// askToJoin tries the token's members in turn until one answers: an answer, even a refusal, is the
// cluster's. To ask again does no harm where the answer was lost, since a member that was admitted
// and has not run yet is replaced.
func askToJoin(ctx context.Context, tok identity.Token, req Request,
	own tls.Certificate) (*Admission, error) {
	tried := make([]string, len(tok.Members))
	var foreign, shut *api.Error
	for round := range joinRounds {
		busy := false
		for i, m := range tok.Members {
			resp, err := askOne(ctx, m, req, own)
			var e *api.Error
			switch {
			case err == nil:
				return resp, nil
			case errors.Is(err, errForeignKey):
				foreign = api.Errorf(api.CodeDenied,
					"the host at %s is not the member that issued the join token: its key does not match", m.Address).
					WithHint("create a new token on a current member: clusterctl token create. The old " +
						"token may be from another cluster or a replaced member. If the error persists, " +
						"something is intercepting the connection")
				tried[i] = m.Address + " (" + foreign.Message + ")"
				continue
			case errors.As(err, &e) && e.Code == api.CodeStore:
				shut, tried[i] = e, m.Address+" ("+e.Message+")"
				continue
			case errors.As(err, &e):
				return nil, err
			}
			var why string
			why, busy = explainSilence(err, busy)
			tried[i] = m.Address + " (" + why + ")"
			if ctx.Err() != nil {
				busy = false
				break
			}
		}
		if !busy {
			break
		}
		pulse.Sleep(ctx, time.Duration(round+1)*300*time.Millisecond)
	}
	if foreign != nil && len(tok.Members) == 1 {
		return nil, foreign
	}
	tried = slices.DeleteFunc(tried, func(s string) bool { return s == "" }) // not reached in time
	if shut != nil {
		return nil, api.Errorf(api.CodeStore, "no member can admit this host now; tried %s",
			strings.Join(tried, ", ")).WithHint("%s", shut.Hint)
	}
	return nil, api.Errorf(api.CodeUnreachable, "no member of the cluster answers; tried %s",
		strings.Join(tried, ", ")).
		WithHint("check that clusterd runs at those addresses and that firewalls allow the TCP port. Or " +
			"create a new token on a running member: clusterctl token create")
}

// explainSilence says in an operator's words why a member gave no answer, and whether it is there
// but dropped the connection.
func explainSilence(err error, busy bool) (string, bool) {
	var op *net.OpError
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET),
		errors.Is(err, syscall.EPIPE):
		return "that member closed the connection and may be overloaded or stopping; see its log", true
	case errors.As(err, &op):
		return op.Err.Error(), busy
	}
	var ue *url.Error
	if errors.As(err, &ue) {
		err = ue.Err
	}
	return err.Error(), busy
}

// errForeignKey says that not the expected member answers.
var errForeignKey = errors.New("the host presented a different key")

func askOne(ctx context.Context, m identity.TokenMember, req Request,
	own tls.Certificate) (*Admission, error) {
	client := pinnedClient(m, own)
	defer client.CloseIdleConnections()
	return post(ctx, m.Address, req, client.Do)
}

// pinnedClient talks only to the holder of m's key.
func pinnedClient(m identity.TokenMember, own tls.Certificate) *http.Client {
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig: memberkey.ClientTLS(own, m.Key, identity.ProtoHTTP,
			func() error { return errForeignKey }),
		DialContext:         (&net.Dialer{Timeout: 3 * time.Second}).DialContext,
		TLSHandshakeTimeout: 5 * time.Second,
	}}
}

// post sends a join request through do.
func post(ctx context.Context, address string, req Request,
	do func(*http.Request) (*http.Response, error)) (*Admission, error) {
	hr, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+address+"/api/v1/join",
		bytes.NewReader(cluster.JSON(req)))
	if err != nil {
		return nil, err
	}
	hr.Header.Set("Content-Type", "application/json")
	hr.Header[rules.Header] = rules.Known()
	res, err := do(hr)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, api.ReadError(res)
	}
	var out Admission
	if err := json.NewDecoder(io.LimitReader(res.Body, api.MaxBody)).Decode(&out); err != nil {
		return nil, fmt.Errorf("invalid response from %s: %w", address, err)
	}
	return &out, nil
}
