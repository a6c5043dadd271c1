package lint

import (
	"bytes"
	"os"
	"testing"
)

func TestLargeFileIsInMemoryOnce(t *testing.T) {
	path, d := t.TempDir()+"/k", new(Disk)
	read := func() []byte {
		text, err := d.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	os.WriteFile(path, bytes.Repeat([]byte("#\n"), 1<<20), 0o600)
	first := read()
	if second := read(); &first[0] != &second[0] || len(first) != len(second) {
		t.Error("the file was read into a second buffer")
	}
	os.WriteFile(path, bytes.Repeat([]byte("!\n"), 1<<20+1), 0o600)
	if changed := read(); changed[0] == first[0] {
		t.Error("the changed file was not read again")
	}
}
