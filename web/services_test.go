package web

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"quorate/api"
	"quorate/node"
)

const graphsDrawn = `[...document.querySelectorAll("details[open] > .graphs")].every(g => /\d/.test(g.innerText))`

// until waits for a JavaScript condition.
func until(condition string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		for {
			ok, err := chromedp.Evaluate[bool]("!!("+condition+")")(ctx, t)
			if err != nil {
				return fmt.Errorf("%s: %w", condition, err)
			}
			if ok {
				return nil
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

func shows(selector, text string) chromedp.Action[chromedp.Void] {
	return until(fmt.Sprintf("document.querySelector(%q)?.textContent.includes(%q)", selector, text))
}

// TestServicesByKeyboard reads a graph and opens a real server. A live update that reorders the services
// must keep the graphs, the details, the focus and what the user has collapsed.
func TestServicesByKeyboard(t *testing.T) {
	ctx, cancel := context.WithTimeout(browser(t), pageTimeout)
	defer cancel()
	const state = healthy + "svc d1 tcp_10.0.0.100:80 up=10.1.0.1:80 at=here\n" +
		"svc d1 tcp_10.0.0.100:443 up=10.1.0.1:443 at=here\n"
	f := &fake{}
	f.describe(t, state)
	srv := httptest.NewServer(f.serve(t, api.Operator))
	defer srv.Close()
	defer srv.CloseClientConnections()
	defer srv.Listener.Close() // or the page could reconnect
	do := func(steps ...chromedp.Action[chromedp.Void]) {
		t.Helper()
		if err := chromedp.Do(ctx, steps...); err != nil {
			t.Fatal(err)
		}
	}
	key := chromedp.KeyEvent
	do(chromedp.Navigate(srv.URL), until(graphsDrawn),
		until(`document.addEventListener("securitypolicyviolation", () => window.violated = true), true`),
		chromedp.Focus(".svc summary"), key(kb.Enter), until(`document.querySelectorAll("canvas").length == 3`),
		key(kb.Tab+kb.Tab), shows(":focus", "13:00:00new605"),
		key(kb.ArrowLeft+kb.ArrowLeft), shows(":focus", "12:59:40"), shows(":focus + figure", "12:59:40"),
		key(kb.Home), shows(":focus", "12:00:10"),
		key(kb.Tab+kb.Tab+kb.Tab+kb.Enter), shows("#panel[open]", "passed (0.8 ms)"),
		key(kb.Tab), shows(":focus", "Drain"), until(`document.querySelector("canvas").marked = true`))

	f.describe(t, strings.Replace(state, "up=10.1.0.1:443", "down=10.1.0.1:443 detail=refused", 1))
	do(shows(".svc", "refused"), shows("#panel[open]", "refused"),
		until(`document.querySelector("canvas").marked && document.querySelectorAll(".svc[open]").length == 1`),
		key(" "), shows("#panel", "Drain 10.1.0.1:443?"),
		key(kb.Escape), shows(".servers a:focus", "10.1.0.1:443"))

	f.mu.Lock()
	f.old = true
	f.mu.Unlock()
	do(key(kb.Tab+kb.Enter), shows("#graph-notes", "older version"), until("!window.violated"))
}

func TestServerPanels(t *testing.T) {
	state := healthy + "svc d1 tcp_10.0.0.100:80 order=drain at=here"
	for i := range 14 {
		state += fmt.Sprintf(" up=10.1.0.%d:80", i+1)
	}
	f := &fake{lowered: "app exit 1 (-20)"}
	f.describe(t, state+"\n")
	const of = "?of=tcp+10.0.0.100:80"
	const warning = "warning: VI_1 has a failing tracker on d2: app exit 1 (-20)"
	for _, c := range []struct {
		role                 api.Role
		path, want, unwanted string
	}{
		{api.Viewer, "/", "Show all 14 real servers", "10.1.0.14"},
		{api.Viewer, "/servers" + of, "10.1.0.14", "do?"},
		{api.Viewer, "/server" + of + "&name=10.1.0.1:80", "0 in the IPVS table, 1 configured", "do?"},
		{api.Operator, "/server" + of + "&name=10.1.0.1:80", "Put back into service", "Drain"},
		{api.Operator, "/server" + of + "&name=10.1.0.14:80", "Drain", "Put back"},
		{api.Operator, "/server" + of + "&name=10.9.9.9:80", "has no real server 10.9.9.9:80", "do?"},
		{api.Operator, "/servers?of=gone", "has no service gone", "<table"},
		{api.Anybody, "/traffic?service=tcp+10.0.0.100:80", "/login", "connections"},
		{api.Operator, "/do?verb=drain&arg=d1", warning, "overrides this"},
		{api.Operator, "/do?verb=failover&arg=VI_1", warning + ". The failover overrides this", "■"},
	} {
		body := get(f.serve(t, c.role), c.path).Body.String()
		if !strings.Contains(body, c.want) || strings.Contains(body, c.unwanted) {
			t.Errorf("%s as %q: want %q without %q in\n%s", c.path, c.role, c.want, c.unwanted, body)
		}
	}
}

func TestLastCheck(t *testing.T) {
	for want, rs := range map[string]node.RealServerStatus{
		"passed (1.0 ms)":               {Up: true, Took: time.Millisecond},
		"not passed, retrying (1.0 ms)": {Up: true, Doubted: true, Took: time.Millisecond},
		"failed (3000.0 ms)":            {Took: 3 * time.Second},
		"not checked yet":               {Detail: node.NotChecked},
		"no check configured":           {Up: true, Detail: node.NoCheck},
		"none (sorry server)":           {Sorry: true},
	} {
		if got := lastCheck(rs); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
