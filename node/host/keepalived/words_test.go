package keepalived

import (
	"testing"

	"quorate/node"
)

// What is wrong with a signed advert (auth_hmac) is not told in the words for an authentication
// header: keepalived 2.2.7 has none for it.
func TestNoWordsForSignedAdverts(t *testing.T) {
	for _, e := range []node.Entry{
		{Reason: "auth", Detail: "wrong signature: the sender's key 1 differs from this director's, or the advert was altered"},
		{Reason: "auth_type", Detail: "the advert is not signed, but auth_hmac requires a signature"},
		{Reason: "sequence", Detail: "duplicate advert: a replay, or the sender's clock was set back"},
		{Reason: "clock", Detail: "the sender's clock differs from this host's by 6s, which exceeds time_window 5s"},
	} {
		e.Event = node.EventVRRPRejected
		if words, ok := Words(e); ok {
			t.Errorf("%s: %s", e.Detail, words)
		}
	}
}
