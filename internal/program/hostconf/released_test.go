package hostconf

import (
	"testing"

	"quorate/internal/harness/compat/stored"
)

// A member that has replaced keepalived still knows the file that it last loaded.
func TestReleasedRecord(t *testing.T) {
	stored.EachSchema9(t, func(t *testing.T, a stored.Archive) {
		r, err := Read(a.Path("d4"))
		if err != nil || r == nil {
			t.Fatalf("got %v, %v", r, err)
		}
		stored.Whole(t, a.Read(t, "d4/"+RecordName), r)
	})
}
