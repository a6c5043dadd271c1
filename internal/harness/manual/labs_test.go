package manual

import (
	"slices"
	"testing"
)

func TestLabs(t *testing.T) {
	want := []Lab{{"", "# Title\n"}, {"one", "<!-- lab one -->\n    d1# true\n"}, {"two", "<!-- lab two -->\n"}}
	if got := Labs(want[0].Text + want[1].Text + want[2].Text); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
