package web

import (
	"context"
	"errors"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/cockroachdb/datadriven"

	"quorate/api"
	"quorate/internal/harness/testenv"
)

var pictures = flag.String("pictures", "", "directory for a picture of each state")

// browser starts a real one without a window.
func browser(t *testing.T) context.Context {
	testenv.Need(t, "chromium")
	path, _ := testenv.Find("chromium")
	opts := []chromedp.ExecAllocatorOption{chromedp.ExecPath(path), chromedp.IgnoreCertErrors,
		chromedp.StartTimeout(time.Minute), chromedp.Flag("disable-background-networking", true)}
	if os.Geteuid() == 0 {
		opts = append(opts, chromedp.NoSandbox)
	}
	ctx, end := chromedp.NewContext(t.Context(), chromedp.WithAllocatorOptions(opts...))
	t.Cleanup(end)
	return ctx
}

// TestHome: who has logged in finds his pages at the bare address as well, and another service on
// another port of the same host never gets his cookie.
func TestHome(t *testing.T) {
	ctx, cancel := context.WithTimeout(browser(t), 2*time.Minute)
	defer cancel()
	f := &fake{}
	f.describe(t, healthy)
	s := f.serve(t, api.Viewer)
	s.cfg.Enter = func(*http.Request, string) (string, time.Time, error) { return "secret", time.Time{}, nil }
	who := s.cfg.Who
	s.cfg.Who = func(r *http.Request, pass string) (Visitor, bool) {
		v, _ := who(r, pass)
		return v, pass == "secret"
	}
	srv := httptest.NewServer(s)
	defer srv.Close()
	defer srv.CloseClientConnections()
	cookies := make(chan string, 10)
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cookies <- r.Header.Get("Cookie")
		_, _ = w.Write([]byte(`<p id="there">hello</p>`))
	}))
	defer other.Close()
	if err := chromedp.Do(ctx, chromedp.Navigate(srv.URL+"/login#token"), chromedp.WaitVisible("#directors .card"),
		chromedp.Navigate(other.URL), chromedp.WaitVisible("#there"),
		chromedp.Navigate(srv.URL), chromedp.WaitVisible("#directors .card")); err != nil {
		t.Fatal(err)
	}
	if got := <-cookies; got != "" {
		t.Errorf("another port has got %q", got)
	}
}

// TestStates shows each state of a cluster in a real browser, and compares what can be read there.
// -pictures DIR keeps what it looks like.
func TestStates(t *testing.T) {
	ctx := browser(t)
	if err := chromedp.Do(ctx); err != nil { // the first call starts it, and may have no limit
		t.Fatal(err)
	}
	datadriven.RunTest(t, "testdata/states.txt", func(t *testing.T, d *datadriven.TestData) string {
		f := &fake{}
		f.describe(t, d.Input)
		srv := httptest.NewServer(f.serve(t, api.Operator))
		defer srv.Close()
		defer srv.CloseClientConnections() // the page stays connected
		width, dark, click := 1280, d.HasArg("dark"), ""
		d.MaybeScanArgs(t, "width", &width)
		d.MaybeScanArgs(t, "click", &click)
		theme := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme",
			Value: map[bool]string{true: "dark", false: "light"}[dark]}}}
		steps := []chromedp.Action[chromedp.Void]{
			chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
				_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, theme)
				return err
			}),
			chromedp.EmulateViewport(int64(width), 900), chromedp.Navigate(srv.URL),
			chromedp.WaitVisible("#directors .card"), until(graphsDrawn)}
		read := "body"
		if click != "" {
			steps = append(steps, chromedp.Click(strings.ReplaceAll(click, "_", " ")),
				chromedp.WaitVisible("#panel h2"))
			read = "#panel"
		}
		sctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		err := chromedp.Do(sctx, steps...)
		text, terr := chromedp.Run(sctx, chromedp.Text(read))
		if err := errors.Join(err, terr); err != nil {
			t.Fatal(err)
		}
		if *pictures != "" {
			shot := chromedp.FullScreenshot(100)
			if click != "" { // a panel's backdrop covers only the viewport
				shot = chromedp.CaptureScreenshot()
			}
			picture, err := chromedp.Run(sctx, shot)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(*pictures, d.Cmd+".png"), picture, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		return lines(text)
	})
}

// lines leaves out empty ones, which would end what is expected.
func lines(s string) string {
	var out []string
	for _, l := range strings.Split(s, "\n") {
		if l = strings.TrimSpace(l); l != "" {
			out = append(out, l)
		}
	}
	return strings.Join(out, "\n") + "\n"
}

// A takeover of 20 s ago is a sliver at the end of the hour, and a third of the last minute. The live
// updates keep the span.
func TestZoom(t *testing.T) {
	ctx, cancel := context.WithTimeout(browser(t), 2*time.Minute)
	defer cancel()
	f := &fake{}
	f.describe(t, `node d1 committed=2 saved=2 vrrp=2 checker=2
node d2 committed=2 saved=2 vrrp=2 checker=2
inst d1 VI_1 BACKUP prio=110 since=20s heard=10.0.0.2
inst d2 VI_1 MASTER prio=120 since=20s vip=10.0.0.100 reason=preempt
events
-7200 d1 VI_1 vrrp.master BACKUP>MASTER master-down 1 no advert
-20 d2 VI_1 vrrp.master BACKUP>MASTER preempt 9 priority 120 > 110 from 10.0.0.1
-20 d1 VI_1 vrrp.backup MASTER>BACKUP higher-priority 9 priority 120 > 110 from 10.0.0.2
`)
	srv := httptest.NewServer(f.serve(t, api.Viewer))
	defer srv.Close()
	defer srv.CloseClientConnections()
	const share = `Math.min(...[...document.querySelectorAll(".lane rect")].map(r => r.getAttribute("width") / 1000))`
	if err := chromedp.Do(ctx, chromedp.Navigate(srv.URL), until(share+" < 0.02"),
		chromedp.Click(`.zoom a[href="?minutes=1"]`), until(`Math.abs(`+share+` - 1/3) < 0.02`), until(graphsDrawn),
		until(`document.querySelector(".zoom [aria-current]").textContent == "1 min"`),
		until(`document.querySelector("main").getAttribute("hx-sse:connect") == "live?minutes=1"`)); err != nil {
		t.Fatal(err)
	}
}
