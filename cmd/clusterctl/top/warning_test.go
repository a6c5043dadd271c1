package top

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	tea "charm.land/bubbletea/v2"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/api/live"
	"quorate/api/overview"
)

// moveAPI answers every request with one move to a director that has a failing tracker.
type moveAPI struct{}

func (moveAPI) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	_, err := w.WriteString(`{"moves":[{"instance":"VI_1","from":"d1","to":"d2","lowered":"app exit 1\u001b[2J"}]}`)
	return w.Result(), err
}

func TestFailoverWarnsOfFailingTracker(t *testing.T) {
	reports, err := apitest.Reports("node d1\ninst d1 VI_1 MASTER prio=110 since=2h vip=10.0.0.100\n")
	if err != nil {
		t.Fatal(err)
	}
	m := newModel(t.Context(), nil, nil, api.Operator, false)
	m.client = api.NewRemoteClient("edge", moveAPI{})
	m.Update(tea.WindowSizeMsg{Width: 80, Height: 24})
	m.take(live.View{Input: overview.Input{Status: health.Merge("d1", reports, apitest.Now)}, At: apitest.Now},
		apitest.Now)
	m.Update(tea.KeyPressMsg{Text: "v", Code: 'v'})
	_, preview := m.Update(tea.KeyPressMsg{Text: "f", Code: 'f'})
	m.Update(preview())
	screen := strings.Join(m.screen(), "\n")
	if !strings.Contains(screen, "warning: VI_1 has a failing tracker on d2: app exit 1") ||
		!strings.Contains(screen, "still yields to a") || strings.Contains(screen, "\x1b") {
		t.Errorf("%q", screen)
	}
}
