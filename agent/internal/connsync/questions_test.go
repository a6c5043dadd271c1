package connsync

import "testing"

func TestQuestionsOfTwoWorkers(t *testing.T) {
	q := questions{open: map[string]question{}}
	first, second := q.add("vrrp", 7), q.add("checker", 7)
	if again := q.add("vrrp", 7); again != second {
		t.Errorf("a repeated question got ID %d, want %d", again, second)
	}
	if _, ok := q.take("checker", first); ok {
		t.Error("an earlier answer closed a later question")
	}
	for _, worker := range []string{"vrrp", "checker"} {
		if id, ok := q.take(worker, second); !ok || id != 7 {
			t.Errorf("%s got the answer %d, %v", worker, id, ok)
		}
	}
	if q.add("checker", 7) == second {
		t.Error("a question whose answer was lost is not asked again")
	}
}
