package agent

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

const renewal = "clusterctl migrate --to etcd --etcd https://"

// awaitProblem waits until the status on m has a problem with that code and severity, whose text contains want.
func awaitProblem(t *testing.T, m *member, code health.Code, severity health.Verdict, want string) (p health.Problem) {
	t.Helper()
	poll.Eventually(t, fmt.Sprintf("%s reports %s as %s", m.name, code, severity), func() error {
		s, err := health.Of(t.Context(), m.Client)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(s.Problems, func(p health.Problem) bool {
			return p.Code == code && p.Verdict == severity && strings.Contains(p.Text, want)
		})
		if at < 0 {
			return fmt.Errorf("%+v", s.Problems)
		}
		p = s.Problems[at]
		return nil
	})
	return p
}

// awaitCredentials waits until the members have quorum with the credentials of want, and no certificate is reported.
func awaitCredentials(t *testing.T, want *storage.EtcdAccess, ms ...*member) {
	t.Helper()
	for _, m := range ms {
		poll.Eventually(t, m.name+" uses the new credentials", func() error {
			n, st := m.server.nodeStatus(), m.server.store.Current()
			if st == nil || !n.Store.HasQuorum || n.Migrations == 0 || len(n.Conditions) > 0 {
				return fmt.Errorf("%+v, %+v", n.Store.Etcd, n.Conditions)
			}
			if a := storage.EtcdOf(st); a.Cert != want.Cert || a.CA != want.CA || a.Password != want.Password {
				return fmt.Errorf("it has others: %+v", a)
			}
			return nil
		})
	}
}

func pushEventually(t *testing.T, m *member, name, vip string) {
	t.Helper()
	poll.Eventually(t, "push "+name, func() error { _, _, err := m.push(t, request(name, vip)); return err })
}

func mustMigrate(t *testing.T, m *member, to *storage.EtcdAccess) MigrateResult {
	t.Helper()
	res, err := migrate(t, m, to)
	if err != nil {
		t.Fatalf("%s: %+v", m.name, api.AsError(err))
	}
	return res
}

// A client certificate expires while a pair runs. The open connections hide that until etcd restarts.
func TestEtcdCertificateExpires(t *testing.T) {
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{Auth: true, ByCert: true, Prefix: "/quorate/"})
	other := etcdtest.Start(t, etcdtest.Config{Auth: true, ByCert: true, Prefix: "/quorate/"})
	expiring, end := onEtcd(e), time.Now().Add(12*time.Second)
	expiring.Cert, expiring.Key = e.ClientCertificate(end)
	ms := storedCluster(t, 2, expiring)
	date := api.Day(end)
	p := awaitProblem(t, ms[1], "certificate.expiry", health.Degraded, `"quorate" expires on `+date)
	if p.Subject != "etcd client certificate" || !strings.Contains(p.Todo, renewal) {
		t.Errorf("%+v", p)
	}
	pushEventually(t, ms[0], "a", "10.0.0.100")
	admin := contextClient(t, newUser(t, ms[0], api.UserRequest{Name: "alice", Role: api.Admin}))
	viewer := contextClient(t, newUser(t, ms[0], api.UserRequest{Name: "bob", Role: api.Viewer}))
	if p := awaitProblem(t, ms[1], "certificate.expiry", health.Critical, "expired on "+date); p.Impact != "management" {
		t.Errorf("%+v", p)
	}
	pushEventually(t, ms[0], "b", "10.0.0.101")
	runs(t, ms, 2)

	e.Kill(0)
	e.Restart(0)
	p = awaitProblem(t, ms[0], "cluster.no-quorum", health.Degraded, "client certificate expired on "+date)
	_, _, err := ms[0].push(t, request("c", "10.0.0.102"))
	if told := api.AsError(err); !strings.Contains(p.Todo, renewal) || told == nil ||
		!strings.Contains(told.Message, "client certificate expired on "+date) || !strings.Contains(told.Hint, renewal) {
		t.Errorf("status: %+v; push: %+v", p, told)
	}

	foreign, elsewhere := onEtcd(e), onEtcd(e)
	foreign.Cert, foreign.Key, elsewhere.Prefix = other.Cert, other.Key, "/forbidden/"
	stillExpired := onEtcd(e)
	stillExpired.Cert, stillExpired.Key = expiring.Cert, expiring.Key
	for what, a := range map[string]*storage.EtcdAccess{"a certificate of another CA": foreign,
		"another etcd": onEtcd(other), "a prefix without permission": elsewhere, "the expired certificate": stillExpired} {
		if _, err := migrate(t, ms[0], a); err == nil || !strings.Contains(api.AsError(err).Hint, "nothing was changed") {
			t.Errorf("%s: %+v", what, api.AsError(err))
		} else if a == foreign && !strings.Contains(err.Error(), "--trusted-ca-file") {
			t.Errorf("%s: the error does not point at the issuer: %v", what, err)
		}
	}
	// Without quorum, a director cannot know whether a remote administrator has been removed.
	for want, c := range map[api.Code]*api.Client{api.CodeNoQuorum: admin, api.CodeDenied: viewer} {
		err := c.Call(t.Context(), http.MethodPost, "/api/v1/store", MigrateRequest{Etcd: onEtcd(e)}, &MigrateResult{})
		if err == nil || api.AsError(err).Code != want {
			t.Errorf("remote user: %v, want %s", err, want)
		}
	}
	ms[0].stop()
	ms[0] = startMember(t, nil, ms[0].dir, nil)
	if a := storage.EtcdOf(ms[0].server.store.Current()); a.Cert != expiring.Cert || a.CA != e.CA {
		t.Fatalf("a refused request has changed the credentials: %+v", a)
	}

	if res := mustMigrate(t, ms[0], onEtcd(e)); len(res.Done) != 2 || res.Was == res.Prefix {
		t.Errorf("%+v", res)
	}
	awaitCredentials(t, onEtcd(e), ms...)
	runs(t, ms, 2)
	ms[1].stop()
	ms[1] = startMember(t, nil, ms[1].dir, nil)
	awaitCredentials(t, onEtcd(e), ms[1])
	pushEventually(t, ms[1], "c", "10.0.0.102")
	if gens, err := ms[0].Generations(t.Context()); err != nil || len(gens) != 3 {
		t.Errorf("history: %+v, %v", gens, err)
	}
	if _, err := admin.Users(t.Context()); err != nil {
		t.Errorf("the users were not kept: %v", err)
	}
}

// Of a trio, one director is gone and one misses two changes of the password. It returns to a single peer.
func TestEtcdPasswordChangedWhileDown(t *testing.T) {
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{Auth: true, Prefix: "/quorate/"})
	ms := storedCluster(t, 3, onEtcd(e))
	pushEventually(t, ms[0], "a", "10.0.0.100")
	runs(t, ms, 1)
	ms[1].stop()
	ms[2].stop()
	root := e.Client()
	for _, password := range []string{"second", "third"} {
		stale := onEtcd(e)
		if _, err := root.UserChangePassword(t.Context(), e.User, password); err != nil {
			t.Fatal(err)
		}
		e.Password = password
		if _, err := migrate(t, ms[0], stale); err == nil || !strings.Contains(err.Error(), "rejects the password") {
			t.Errorf("the old password: %v", err)
		}
		mustMigrate(t, ms[0], onEtcd(e))
	}
	pushEventually(t, ms[0], "b", "10.0.0.101")
	ms[1] = startMember(t, nil, ms[1].dir, nil)
	runs(t, ms[:2], 2)
	awaitCredentials(t, onEtcd(e), ms[:2]...)
}

// A director does not take a new CA from a minority, so the command is needed on two directors of a trio.
func TestEtcdCAReplaced(t *testing.T) {
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{Auth: true, ByCert: true, Prefix: "/quorate/"})
	ms := storedCluster(t, 3, onEtcd(e))
	pushEventually(t, ms[0], "a", "10.0.0.100")
	runs(t, ms, 1)
	ms[1].stop()
	ms[2].stop()
	e.Kill(0)
	e.NewCA()
	e.Restart(0)
	poll.Eventually(t, "d1 accepts the new CA", func() error { _, err := migrate(t, ms[0], onEtcd(e)); return err })
	ms[1] = startMember(t, nil, ms[1].dir, nil)
	awaitProblem(t, ms[0], "store.credentials", health.Degraded, "d2: cannot use etcd")
	mustMigrate(t, ms[1], onEtcd(e))
	ms[2] = startMember(t, nil, ms[2].dir, nil)
	awaitCredentials(t, onEtcd(e), ms...)
	pushEventually(t, ms[2], "b", "10.0.0.101")
	runs(t, ms, 2)
}
