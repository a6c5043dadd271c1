package agent

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
)

// A director has another address with one command, whoever leads, and without a restart. One that
// its host does not have yet counts as soon as it has.
func TestMemberAddress(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := realCluster(t, 3)
	d1, d2 := ms[0], ms[1]
	for _, m := range ms { // one of them leads
		next := freeAddress(t)
		got, err := d1.SetAddress(t.Context(), m.name, next)
		if want := (api.AddressResult{Name: m.name, Address: next, Here: true, Known: true}); err != nil ||
			got != want {
			t.Fatalf("%s: %+v, %v", m.name, got, err)
		}
		poll.Eventually(t, "everybody knows the address of "+m.name, func() error {
			for _, o := range ms {
				n, err := o.Node(t.Context())
				if err != nil || !slices.ContainsFunc(n.Store.Members, func(x cluster.Member) bool {
					return x.Name == m.name && x.Address == next
				}) {
					return fmt.Errorf("%s: %+v, %w", o.name, n, err)
				}
			}
			return nil
		})
		if id, err := identity.LoadIdentity(m.dir); err != nil || id.Address != next {
			t.Errorf("saved: %+v, %v", id, err)
		}
		settled(t, ms...)
	}
	if last, _, err := d2.push(t, request("a", "10.0.0.100")); err != nil || last.Generation != 1 {
		t.Errorf("push: %+v, %v", last, err)
	}

	n, err := d2.Node(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d1.SetAddress(t.Context(), "d1", n.Address); err == nil ||
		!strings.Contains(err.Error(), "is already used by d2") {
		t.Errorf("an address that is taken: %v", err)
	}
	got, err := d1.SetAddress(t.Context(), "d2", "192.0.2.1:8377")
	if err != nil || got.Here || got.Known {
		t.Errorf("an address that the host does not have: %+v, %v", got, err)
	}
	if id, err := identity.LoadIdentity(d2.dir); err != nil || id.Next != "192.0.2.1:8377" ||
		id.Address != n.Address {
		t.Errorf("not noted: %+v, %v", id, err)
	}
}

// A director whose port another user of the host has taken runs, says how to find him, and is
// reached when he is gone.
func TestPortIsTaken(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", freeAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	dir := filepath.Join(t.TempDir(), "d1")
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: l.Addr().String(), StateDir: dir,
		Now: time.Now()}); err != nil {
		t.Fatal(err)
	}
	d1 := startMember(t, nil, dir, nil)
	for _, taken := range []bool{true, false} {
		poll.Eventually(t, fmt.Sprintf("taken: %t", taken), func() error {
			n, err := d1.Node(t.Context())
			says := slices.ContainsFunc(n.Conditions, func(c node.Condition) bool {
				return c.Kind == node.EventPortAddress && strings.Contains(c.Todo, "ss -ltnp")
			})
			if err != nil || says != taken {
				return fmt.Errorf("%+v %w", n.Conditions, err)
			}
			return nil
		})
		_ = l.Close()
	}
}

// A director that is started after its host has lost the address runs, and says what to do.
func TestAddressIsGone(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "d1")
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: "192.0.2.1:8377", StateDir: dir,
		Now: time.Now()}); err != nil {
		t.Fatal(err)
	}
	d1 := startMember(t, nil, dir, nil)
	// The advice has the address of this machine if it has only one.
	advice := regexp.MustCompile(`clusterctl member address d1 (IP|[0-9.]+)$`)
	says := func() bool {
		n, err := d1.Node(t.Context())
		return err == nil && slices.ContainsFunc(n.Conditions, func(c node.Condition) bool {
			return c.Kind == node.EventPortAddress &&
				advice.MatchString(c.Todo)
		})
	}
	poll.Eventually(t, "it says so", func() error {
		if !says() {
			return fmt.Errorf("not yet")
		}
		return nil
	})
	if got, err := d1.SetAddress(t.Context(), "d1", freeAddress(t)); err != nil || !got.Known {
		t.Fatalf("%+v, %v", got, err)
	}
	poll.Eventually(t, "all is well", func() error {
		if says() {
			return fmt.Errorf("not yet")
		}
		return nil
	})
}
