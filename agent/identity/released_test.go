package identity

import (
	"encoding/json"
	"testing"

	"quorate/internal/harness/compat/stored"
	"quorate/internal/harness/testenv"
)

func TestReleasedIdentity(t *testing.T) {
	testenv.Heavy(t)
	stored.Each(t, func(t *testing.T, a stored.Archive) {
		for _, name := range []string{"d1", "d2"} {
			id, err := LoadIdentity(a.Path(name))
			if err != nil {
				t.Fatal(err)
			}
			text, err := id.nodeJSON()
			if err != nil {
				t.Fatal(err)
			}
			stored.Whole(t, a.Read(t, name+"/node.json"), json.RawMessage(text))
			roster := savedRoster{id.Roster, NewTrust(id).former}
			stored.Whole(t, a.Read(t, name+"/roster.json"), json.RawMessage(rosterJSON(roster)))
		}
	})
}
