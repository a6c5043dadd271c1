package agent

import (
	"fmt"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/remote"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// visit sends a request as a browser would, and returns the whole answer.
func visit(t *testing.T, m *member, cookie, request, form string) string {
	t.Helper()
	testenv.Need(t, "openssl") // Go's client cannot leave out the kind of key that directors have
	cmd := exec.CommandContext(t.Context(), "openssl", "s_client", "-connect", m.addr, "-sigalgs",
		"ECDSA+SHA256", "-quiet")
	cmd.Stdin = strings.NewReader(fmt.Sprintf("%s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\nCookie: %s\r\n"+
		"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s", request, m.addr,
		cookie, len(form), form))
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", request, err, out)
	}
	return string(out)
}

// enter logs in with a link that somebody has asked for, and returns the cookie.
func enter(t *testing.T, asks *api.Client, at *member) string {
	t.Helper()
	l, err := asks.Link(t.Context(), api.LinkRequest{Role: api.Operator, Lasts: 90 * 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	answer := visit(t, at, "", "POST /login", url.Values{"token": {l.Token}}.Encode())
	found := regexp.MustCompile(`Set-Cookie: ([^;]+)`).FindStringSubmatch(answer)
	if found == nil {
		t.Fatalf("no cookie in\n%s", answer)
	}
	return found[1]
}

// TestVisitorsLoseTheirRights: what somebody may do in a browser ends with the key by which he got
// in, on whichever director he is.
func TestVisitorsLoseTheirRights(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := realCluster(t, 3)
	alice := newUser(t, ms[0], api.UserRequest{Name: "alice", Role: api.Operator})
	settled(t, ms...) // every director knows alice
	stolen := intruder{identityOf(t, ms[2])}
	byUser, byRoot := enter(t, contextClient(t, alice), ms[1]), enter(t, ms[0].Client, ms[1])
	byMember := enter(t, stolen.client(ms[0]), ms[1])
	for _, c := range []string{byUser, byRoot, byMember} {
		if a := visit(t, ms[1], c, "GET /generation?n=0", ""); !strings.HasPrefix(a, "HTTP/1.1 200") {
			t.Fatalf("not let in:\n%s", a)
		}
	}
	key, _, err := remote.NewUserKey()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := contextClient(t, alice).Rekey(t.Context(), key); err != nil {
		t.Fatal(err)
	}
	if _, err := ms[0].RemoveMember(t.Context(), "d3"); err != nil {
		t.Fatal(err)
	}
	for who, c := range map[string]string{"alice's former key": byUser, "a removed director": byMember} {
		poll.Eventually(t, who+" is out", func() error {
			if a := visit(t, ms[1], c, "GET /generation?n=0", ""); !strings.HasPrefix(a, "HTTP/1.1 303") {
				return fmt.Errorf("%.100s", a)
			}
			return nil
		})
	}
	if a := visit(t, ms[1], byRoot, "GET /generation?n=0", ""); !strings.HasPrefix(a, "HTTP/1.1 200") {
		t.Errorf("root of d1 is out as well:\n%s", a)
	}
	// who logs out on one director is out on all, and nobody else is
	other := enter(t, ms[0].Client, ms[0])
	visit(t, ms[1], byRoot, "POST /logout", "")
	poll.Eventually(t, "the log-in has ended on d1", func() error {
		if a := visit(t, ms[0], byRoot, "GET /generation?n=0", ""); !strings.HasPrefix(a, "HTTP/1.1 303") {
			return fmt.Errorf("%.100s", a)
		}
		return nil
	})
	if a := visit(t, ms[0], other, "GET /generation?n=0", ""); !strings.HasPrefix(a, "HTTP/1.1 200") {
		t.Errorf("another log-in of root has ended as well:\n%s", a)
	}
}

// TestVisitorOfAnotherDirector: who has come by way of another director can change things, and is
// named so that the others take it.
func TestVisitorOfAnotherDirector(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := realCluster(t, 3)
	for i, at := range ms { // one of them leads, and would write what it likes
		c := enter(t, ms[(i+1)%3].Client, at)
		a := visit(t, at, c, "POST /do", "verb=drain&arg="+at.name+"&why=x")
		if !strings.Contains(a, at.name+" is drained") {
			t.Errorf("on %s:\n%s", at.name, a)
		}
	}
}
