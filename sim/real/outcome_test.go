package real

import (
	"testing"

	"quorate/api"
	"quorate/cluster"
	"quorate/internal/rules/problem"
)

// A push with an unknown outcome must not count as refused, whatever its message says.
func TestUnknownOutcome(t *testing.T) {
	for e, want := range map[*api.Error]bool{
		api.Errorf(api.CodeNoQuorum, "reworded").Because(problem.Uncertain):            true,
		api.Errorf(api.CodeNoQuorum, "the push may or may not have been committed: …"): false,
		api.Errorf(api.CodeNoQuorum, "nothing was changed"):                            false,
	} {
		if got := mayHaveCommitted("a warning\n" + string(cluster.JSON(e)) + "\n"); got != want {
			t.Errorf("%+v: got %t", e, got)
		}
	}
}

// A push that changes nothing gets no entry in the history, which is no loss.
func TestUnchangedPushIsNotExpectedInHistory(t *testing.T) {
	for result, want := range map[string]bool{"unchanged": true, "active": false} {
		p := &push{s: &session{fabric: newFabric(nil)}, id: "push-1"}
		if _, err := p.Write([]byte(`{"result":"` + result + `","generation":2}` + "\n")); err != nil {
			t.Fatal(err)
		}
		if got := p.s.acked; len(got) != 1 || got[0].unchanged != want {
			t.Errorf("%s: acknowledged as %+v", result, got)
		}
	}
}
