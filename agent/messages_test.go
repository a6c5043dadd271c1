package agent

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/agent/alert"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// The leader tells people of a problem. Without a majority there is none, and one of the directors
// that see each other tells them of that.
func TestMessagesWithoutQuorum(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var mu sync.Mutex
	var got []alert.Message
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m alert.Message
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		got = append(got, m)
	}))
	defer s.Close()
	st, ms := testCluster(t, 2)
	r := request("with a webhook", "10.0.0.1")
	r.Files["k.conf"] += "cluster {\n webhook json " + s.URL + "\n}\n"
	if _, _, err := ms[0].push(t, r); err != nil {
		t.Fatal(err)
	}
	st.set(func() { st.down = true })
	told := func() (list []alert.Message) {
		mu.Lock()
		defer mu.Unlock()
		for _, m := range got {
			for _, a := range m.Alerts {
				if strings.Contains(a.What, "NO QUORUM") {
					list = append(list, m)
				}
			}
		}
		return list
	}
	poll.Eventually(t, "a message about the lost quorum", func() error {
		if len(told()) == 0 {
			return errors.New("none")
		}
		return nil
	})
	time.Sleep(3 * time.Second) // for the other one
	if list := told(); len(list) != 1 {
		t.Errorf("%d messages say that there is no quorum: %+v", len(list), list)
	}
	test, err := ms[1].TestNotify(t.Context())
	if err != nil || len(test.Deliveries) != 1 || test.Deliveries[0].Error != "" || test.From != "d2" {
		t.Errorf("a test without a quorum: %+v %v", test, err)
	}
	st.set(func() { st.down = false })
	poll.Eventually(t, "the end of it", func() error {
		mu.Lock()
		defer mu.Unlock()
		for _, m := range got {
			for _, a := range m.Alerts {
				if a.Over && strings.Contains(a.What, "NO QUORUM") {
					return nil
				}
			}
		}
		return errors.New("nobody says so")
	})
}
