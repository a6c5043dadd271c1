package policy

import (
	"testing"

	"quorate/node/internal/event"
)

func TestStart(t *testing.T) {
	failover, drain := &event.VIPOrder{Instance: "A"}, &event.VIPOrder{}
	for s, want := range map[Start][3]bool{ // resumes, joins, a failover expires
		{}:                                 {false, false, true},
		{Inherited: true}:                  {true, false, false},
		{Inherited: true, Faulty: true}:    {false, false, false},
		{Inherited: true, Forbidden: true}: {false, false, false},
		{Successor: true, Forbidden: true}: {false, true, false},
		{GroupMaster: true}:                {false, true, true},
		{GroupMaster: true, Faulty: true}:  {false, false, true},
	} {
		if got := [3]bool{s.Resumes(), s.Joins(), s.Expires(failover)}; got != want || s.Expires(drain) || s.Expires(nil) {
			t.Errorf("%+v: got %v, want %v", s, got, want)
		}
	}
}
