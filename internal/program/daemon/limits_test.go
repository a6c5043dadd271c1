package daemon

import (
	"os"
	"strconv"
	"testing"
)

// The search for a keyword comes before the parser and its limits.
func TestMayHaveReadsNoStream(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := w.WriteString("# text\n"); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	if s := (settings{file: "/dev/fd/" + strconv.Itoa(int(r.Fd()))}); !s.mayHave("startup_script") {
		t.Error("the pipe was read to its end, which may never come")
	}
}
