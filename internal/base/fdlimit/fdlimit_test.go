package fdlimit

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestRemedyFollowsTheErrno(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{nil, "usual"},
		{syscall.EACCES, "usual"},
		{errors.New(syscall.EMFILE.Error()), "usual"},
		{fmt.Errorf("policy: %w", &fs.PathError{Op: "open", Err: syscall.EMFILE}), "open files"},
		{errors.Join(syscall.ENOENT, syscall.ENFILE), "fs.file-max"},
	} {
		if got := Remedy(c.err, "usual"); !strings.Contains(got, c.want) {
			t.Errorf("%v: %q, want %q", c.err, got, c.want)
		}
	}
}

func TestRemedyRaisesTheLimit(t *testing.T) {
	for limit, want := range map[syscall.Rlimit]string{
		{Cur: 64, Max: 64}:           "prlimit --pid 7 --nofile=65536;",
		{Cur: 64, Max: 524288}:       "--nofile=524288;",
		{Cur: 65536, Max: 65536}:     "--nofile=131072;",
		{Cur: 600000, Max: 600000}:   "--nofile=1048576;",
		{Cur: 1 << 20, Max: 1 << 20}: "restart clusterd",
	} {
		if got := raise(7, limit); !strings.Contains(got, want) {
			t.Errorf("%+v: %q, want %q", limit, got, want)
		}
	}
}
