package rules

import "testing"

func TestAuthorsAsStored(t *testing.T) {
	for stored, want := range map[string]struct {
		Author
		caller string
		remote bool
	}{
		"root@d1":                      {Author{"root@d1", ""}, "root", false},
		"root@d1 (says bob@laptop)":    {Author{"root@d1", "bob@laptop"}, "root", false},
		"user alice@d2":                {Author{"user alice@d2", ""}, "user alice", true},
		"member d1@d2 (says user a@b)": {Author{"member d1@d2", "user a@b"}, "member d1", false},
		"root@d1 (says bob":            {Author{"root@d1 (says bob", ""}, "root", false},
	} {
		a := ParseAuthor(stored)
		if caller, remote := a.Caller(); a != want.Author || a.String() != stored ||
			caller != want.caller || remote != want.remote {
			t.Errorf("%s: %#v, caller %q, remote %t", stored, a, caller, remote)
		}
	}
}
