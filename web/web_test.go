package web

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"quorate/api"
)

const healthy = `node d1 committed=2 saved=2 vrrp=2 checker=2
node d2 committed=2 saved=2 vrrp=2 checker=2
inst d1 VI_1 MASTER prio=110 since=2h vip=10.0.0.100
inst d2 VI_1 BACKUP prio=100 since=2h heard=10.0.0.1
`

func get(s http.Handler, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

// TestRoles: who may only look gets no button that changes anything, and who is nobody gets no
// page.
func TestRoles(t *testing.T) {
	f := &fake{}
	f.describe(t, healthy)
	for _, c := range []struct {
		role api.Role
		code int
		may  bool
	}{{api.Anybody, http.StatusOK, false}, {api.Viewer, http.StatusOK, false},
		{api.Operator, http.StatusOK, true}} {
		w := get(f.serve(t, c.role), "/")
		if w.Code != c.code || strings.Contains(w.Body.String(), "do?arg=") != c.may ||
			strings.Contains(w.Body.String(), "push?") != c.may {
			t.Errorf("%q: %d\n%s", c.role, w.Code, w.Body)
		}
	}
}

// TestNothingIsRun: names and texts of others, which may be hostile, stay text.
func TestNothingIsRun(t *testing.T) {
	f := &fake{}
	f.describe(t, strings.ReplaceAll(healthy, "VI_1", `<script>alert(1)</script>"'onload=x`)+
		"wrong d2 vrrp.claimed - text=<img/src=x/onerror=alert(1)>\n")
	s := f.serve(t, api.Operator)
	for _, path := range []string{"/", "/why?of=" + url.QueryEscape("<script>alert(2)</script>"),
		"/do?verb=drain&arg=" + url.QueryEscape(`"><script>`), "/?q=" + url.QueryEscape(`"><script>`),
		"/server?of=%22%3E%3Cscript%3E&name=%3Cimg%3E", "/servers?of=%22%3E%3Cscript%3E"} {
		w := get(s, path)
		body := strings.ReplaceAll(w.Body.String(), `<script src="/static/`, "")
		if strings.Contains(body, "<script") || strings.Contains(body, "<img") {
			t.Errorf("%s:\n%s", path, body)
		}
		if csp := w.Header().Get("Content-Security-Policy"); !strings.Contains(csp,
			"default-src 'none'; script-src 'self';") {
			t.Errorf("%s: %s", path, csp)
		}
	}
}

// TestOtherSites: a page of another site can change nothing in a visitor's name.
func TestOtherSites(t *testing.T) {
	f := &fake{}
	f.describe(t, healthy)
	s := f.serve(t, api.Admin)
	for _, c := range []struct {
		site string
		code int
	}{{"cross-site", http.StatusForbidden}, {"same-site", http.StatusForbidden},
		{"same-origin", http.StatusOK}} {
		r := httptest.NewRequest(http.MethodPost, "/do", strings.NewReader("verb=drain&arg=d1&why=work"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", c.site)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != c.code {
			t.Errorf("%s: %d\n%s", c.site, w.Code, w.Body)
		}
	}
	if len(f.asked) != 1 || !strings.Contains(f.asked[0], `/api/v1/moves {"node":"d1","why":"work"}`) {
		t.Errorf("asked: %q", f.asked)
	}
}

// TestGeneration shows what was changed, without passwords.
func TestGeneration(t *testing.T) {
	f := &fake{}
	f.describe(t, healthy)
	body := get(f.serve(t, api.Operator), "/generation?n=2").Body.String()
	for _, want := range []string{"-    weight 1", "&#43;    weight 2", "weights for the new rack"} {
		if !strings.Contains(body, want) {
			t.Errorf("no %q in\n%s", want, body)
		}
	}
	if strings.Contains(body, "hidden99") {
		t.Errorf("a password:\n%s", body)
	}
}

// TestLive: the page is sent what has changed and nothing else, and is told when nobody answers.
func TestLive(t *testing.T) {
	f := &fake{}
	f.describe(t, healthy)
	page := f.serve(t, api.Viewer)
	page.cfg.Others = func() []Other { return []Other{{Name: "d2", URL: "https://192.0.2.12:8377"}} }
	page.cfg.Token = func(string) string { return "token" }
	srv := httptest.NewServer(page)
	defer srv.Close()
	defer srv.CloseClientConnections()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, srv.URL+"/live", nil)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	sc := bufio.NewScanner(res.Body)
	sc.Buffer(nil, 1<<20)
	// until the next beat
	read := func() (text string) {
		for sc.Scan() && !strings.HasPrefix(sc.Text(), "event: beat") {
			text += sc.Text() + "\n"
		}
		return text
	}
	if first := read(); !strings.Contains(first, `id="addresses"`) || !strings.Contains(first, "HEALTHY") {
		t.Fatalf("the first:\n%s", first)
	}
	f.describe(t, strings.Replace(healthy, "inst d2 VI_1 BACKUP", "inst d2 VI_1 MASTER", 1))
	changed := read()
	for !strings.Contains(changed, "two owners") && ctx.Err() == nil {
		changed = read()
	}
	if !strings.Contains(changed, `id="head"`) || strings.Contains(changed, `id="generations"`) {
		t.Errorf("what has changed:\n%s", changed)
	}
	if !strings.Contains(changed, " token https://192.0.2.12:8377\n") {
		t.Errorf("the page does not hear where to go on:\n%s", changed)
	}
}

// TestMemory: nobody makes a director keep more of a request than it needs, in memory or on disk.
func TestMemory(t *testing.T) {
	f := &fake{}
	f.describe(t, healthy)
	file := "--x\r\nContent-Disposition: form-data; name=\"of\"; filename=\"a\"\r\n\r\n"
	for _, c := range []struct {
		role                    api.Role
		method, path, kind, end string
		most                    int64
	}{
		{api.Viewer, http.MethodGet, "/why", "multipart/form-data; boundary=x", file, 64 << 10},
		{api.Viewer, http.MethodGet, "/do", "multipart/form-data; boundary=x", file, 64 << 10},
		{api.Viewer, http.MethodPost, "/push", "application/x-www-form-urlencoded", "text=", 64 << 10},
		{api.Operator, http.MethodPost, "/push", "application/x-www-form-urlencoded", "text=", api.MaxBody + 64<<10},
	} {
		body := &endless{rest: strings.NewReader(c.end)}
		r := httptest.NewRequest(c.method, c.path, body)
		r.Header.Set("Content-Type", c.kind)
		f.serve(t, c.role).ServeHTTP(httptest.NewRecorder(), r)
		if body.read > c.most {
			t.Errorf("%s %s by %s: %d bytes were read", c.method, c.path, c.role.WithArticle(), body.read)
		}
	}
}

// endless goes on with letters, up to a length that is too much in any case.
type endless struct {
	rest *strings.Reader
	read int64
}

func (e *endless) Read(b []byte) (n int, err error) {
	if n, _ = e.rest.Read(b); n == 0 {
		if e.read > 4*api.MaxBody {
			return 0, io.EOF
		}
		n = copy(b, bytes.Repeat([]byte("a"), len(b)))
	}
	e.read += int64(n)
	return n, nil
}

// TestStrangers: who is nobody does not learn which directors there are.
func TestStrangers(t *testing.T) {
	f := &fake{}
	f.describe(t, healthy)
	for role, told := range map[api.Role]bool{api.Anybody: false, api.Viewer: true} {
		s := f.serve(t, role)
		s.cfg.Others = func() []Other { return []Other{{Name: "d2", URL: "https://192.0.2.12:8377"}} }
		s.cfg.Token = func(string) string { return "" }
		w := get(s, "/")
		if strings.Contains(fmt.Sprint(w.Header(), w.Body), "192.0.2.12") != told {
			t.Errorf("%q: %v", role, w.Header())
		}
	}
}

// TestOthersWithIPv6: a browser may go on with a director that has such an address, though a policy
// cannot name it.
func TestOthersWithIPv6(t *testing.T) {
	f := &fake{}
	f.describe(t, healthy)
	s := f.serve(t, api.Viewer)
	s.cfg.Others = func() []Other { return []Other{{Name: "d2", URL: "https://[2001:db8::2]:8377"}} }
	s.cfg.Token = func(string) string { return "" }
	if csp := get(s, "/").Header().Get("Content-Security-Policy"); !strings.Contains(csp,
		"connect-src 'self' https://*:8377;") {
		t.Error(csp)
	}
}

// TestSend: a text with line ends of its own makes no event of its own.
func TestSend(t *testing.T) {
	var out strings.Builder
	send(&out, "a\r\revent: beat\rdata: 0 token\r\nb\nc")
	if want := "data: a\ndata: \ndata: event: beat\ndata: data: 0 token\ndata: b\ndata: c\n\n"; out.String() != want {
		t.Errorf("%q", out.String())
	}
}

// TestLivePages: one visitor cannot keep the others out.
func TestLivePages(t *testing.T) {
	s := (&fake{}).serve(t, api.Viewer)
	link := Visitor{Key: "d1", Role: api.Viewer}
	for k := range maxOfOne + 1 {
		if got := s.enterLive(link); got != (k < maxOfOne) {
			t.Fatalf("page %d: %v", k+1, got)
		}
	}
	if link.Name = "member d1@d2"; s.enterLive(link) {
		t.Error("another name has more pages")
	}
	if !s.enterLive(Visitor{Key: "d1", Role: api.Admin}) {
		t.Error("those who have a link of root's to look keep root out")
	}
	if s.leaveLive(link); !s.enterLive(link) {
		t.Error("a page that was closed still counts")
	}
}
