package flows

import (
	"testing"
	"time"

	"quorate/cluster"
)

// The survivor of a pair notices that its group is broken just before the store loses its quorum too. When
// the other director returns, the new group must get time to elect a leader.
func TestOneGroupAfterALongOutage(t *testing.T) {
	numbers := uint64(100)
	f := NewFormer("d2", func() uint64 { numbers++; return numbers })
	s := Sight{Directors: []string{"d1", "d2"}}
	founded := 0
	step := func(now time.Duration) {
		for _, task := range f.Step(now, s) {
			switch task := task.(type) {
			case Write:
				s.Formation = task.Formation
			case Enter:
				self := MemberOf("d2", task.ID)
				s.Open, s.Group, s.Joined = task.Group, cluster.Status{Self: self, Members: []cluster.Member{self}}, false
				founded++
			}
		}
	}
	step(time.Second)
	step(time.Second)
	s.Formation.Lives["d1"] = Life{ID: 1, In: s.Open}
	s.Group.Members = append(s.Group.Members, MemberOf("d1", 1))
	s.Joined, s.Group.HasQuorum = true, true
	step(2 * time.Second)

	s.Group.HasQuorum = false
	step(3 * time.Second)
	s.Formation.Lives["d1"], founded = Life{ID: 2}, 0
	for k := range time.Duration(10) {
		step(time.Hour + k*10*time.Millisecond)
	}
	if founded != 1 {
		t.Errorf("it founded %d groups in a tenth of a second", founded)
	}
}
