package proc

import (
	"strings"
	"testing"
)

func TestFileAndID(t *testing.T) {
	for line, want := range map[string][2]string{
		"--dont-fork -D":                     {},
		"-n -f /a -i d1":                     {"/a", "d1"},
		"-nlf/a -Did1":                       {"/a", "d1"},
		"--use-file=/a --config-id d1":       {"/a", "d1"},
		"--use /a --config-i=d1":             {"/a", "d1"},
		"-p/run/f.pid -g/log/if -S 3 -Pf /a": {"/a", ""},
		"-g -f /a --log-file=/f --pid /fi":   {"/a", ""},
		"-f":                                 {},
	} {
		if file, id := fileAndID(strings.Fields("keepalived " + line)); [2]string{file, id} != want {
			t.Errorf("%s: file %q, ID %q, want %q", line, file, id, want)
		}
	}
}
