package why_test

import (
	"strings"
	"testing"

	"quorate/api/why"
	"quorate/node"
)

func TestSentenceOmitsAdvice(t *testing.T) {
	got := why.Sentence(node.Entry{Event: node.EventVRRPMute, Warn: true,
		Detail: "adverts cannot be sent. What to do: run doctor"})
	if !strings.HasSuffix(got, "adverts cannot be sent") {
		t.Errorf("got %q", got)
	}
}
