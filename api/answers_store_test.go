package api_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster"
)

// fixedAnswer is a member that answers every request with one text.
type fixedAnswer string

func (a fixedAnswer) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode(string(a))
	return w.Result(), err
}

// A director that follows a migration needs the PEM texts with their line ends, and the content at full length.
func TestStoreAnswerArrivesWhole(t *testing.T) {
	sent := strings.Repeat("a line\n", 1000)
	c := api.NewMemberClient(cluster.Member{Name: "d2"}, fixedAnswer(sent))
	for path, whole := range map[string]bool{"/api/v1/store": true, "/api/v1/store?content=true": true, "/api/v1/me": false} {
		var got string
		if err := c.Call(t.Context(), http.MethodGet, path, nil, &got); err != nil || (got == sent) != whole {
			t.Errorf("%s: %d of %d bytes, %v", path, len(got), len(sent), err)
		}
	}
}
