package doctor

import (
	"testing"
)

func TestDataPathUnanswered(t *testing.T) {
	for _, c := range []struct {
		name          string
		first, second Stuck
		want          int
	}{
		{"a server without the VIP", Stuck{Waiting: 9, Open: 2}, Stuck{Open: 12}, 1},
		{"a port scan", Stuck{Waiting: 9}, Stuck{Waiting: 9}, 0},
		{"a SYN flood", Stuck{Waiting: 900, Open: 5}, Stuck{Waiting: 200, Open: 5}, 0},
		{"a single client", Stuck{Waiting: 1}, Stuck{Open: 12}, 0},
	} {
		if got := DataPath(Case{}, Facts{Stuck: []Stuck{c.first, c.second}}); len(got) != c.want {
			t.Errorf("%s: got %v, want %d findings", c.name, got, c.want)
		}
	}
}
