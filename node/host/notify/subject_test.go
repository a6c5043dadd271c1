package notify

import (
	"strings"
	"testing"
)

func TestLongSubjectIsOneLine(t *testing.T) {
	subject := "[" + strings.Repeat("director ", 10) + "] Realserver [192.0.2.1]:tcp:80 - DOWN"
	text, err := Postbox{}.compose(Mail{Subject: subject})
	if err != nil || !strings.Contains(string(text), "Subject: "+subject+"\r\n") {
		t.Errorf("%v\n%s", err, text)
	}
	if text, _ = (Postbox{}).compose(Mail{Subject: "a\r\nBcc: x@example.net"}); strings.Contains(string(text), "\nBcc:") {
		t.Errorf("a subject has added a header:\n%s", text)
	}
}
