package numbers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// As strtol with base 0, and keepalived 2.2.7 with it.
func TestLeadingNumber(t *testing.T) {
	for text, want := range map[string]string{
		"": "0", "abc": "0", "7": "7", " \n-3\n": "-3", "+4": "4", "0x10": "16", "-0X1f": "-31", "010": "8",
		"08": "0",
		"0x": "0", "12 x": "12", "7x": "7", "-": "0", "--1": "0",
		"2147483647":              "2147483647",
		"2147483648":              "number 2147483648 is out of range, ignored",
		"99999999999999999999999": "number 99999999999999999999 is out of range, ignored",
	} {
		n, err := leadingNumber(text)
		got := fmt.Sprint(n)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func FuzzLeadingNumber(f *testing.F) {
	f.Add(" -0x7fffffff\n")
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := leadingNumber(text); err == nil && int(int32(n)) != n {
			t.Errorf("%q: %d", text, n)
		}
	})
}

func TestInitFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	for _, tt := range []struct {
		init   []string
		before string // "-": there is none
		want   string
	}{
		{nil, "-", ""}, {[]string{}, "-", "0\n"}, {[]string{"5"}, "-", "5\n"}, {[]string{"5"}, "7", "7"},
		{[]string{"5", "overwrite"}, "1234567", "5\n"}, {[]string{"overwrite"}, "7", "0\n"},
	} {
		_ = os.Remove(path)
		if tt.before != "-" {
			hosttest.Must(t, os.WriteFile(path, []byte(tt.before), 0o600))
		}
		hosttest.Must(t, initFile(&config.TrackFile{Name: "f", File: config.Value[string]{V: path},
			Init: tt.init}, nil))
		if got := hosttest.ReadAll(path); got != tt.want {
			t.Errorf("%q on %q: %q, want %q", tt.init, tt.before, got, tt.want)
		}
	}
	hosttest.Must(t, os.Remove(path))
	hosttest.Must(t, os.Symlink("/dev/null", path))
	if err := initFile(&config.TrackFile{File: config.Value[string]{V: path},
		Init: []string{"1", "overwrite"}}, nil); err == nil {
		t.Error("wrote through a link")
	}
}

// However the file changes: in place, by rename, removed, in a directory that comes later.
func TestFollowFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	path := filepath.Join(dir, "f")
	out, errs := make(chan node.FileNumber, 10), make(chan string, 10)
	known := map[string]string{}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go Follow(ctx, []*config.TrackFile{{Name: "f", File: config.Value[string]{V: path}}}, nil, nil,
		func(n node.FileNumber) { out <- n }, func(key string, err error) {
			if text := fmt.Sprint(err); known[key] != text {
				known[key] = text
				errs <- text
			}
		})
	next := func(want int) {
		t.Helper()
		select {
		case n := <-out:
			if n != (node.FileNumber{File: "f", Number: want}) {
				t.Fatalf("%+v, want %d", n, want)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("nothing, want %d", want)
		}
	}
	next(0) // missing
	hosttest.Must(t, os.Mkdir(dir, 0o700))
	hosttest.Must(t, os.WriteFile(path, []byte("3\n"), 0o600))
	next(3)
	replace := func(text string) {
		hosttest.Must(t, os.WriteFile(path+".new", []byte(text), 0o600))
		hosttest.Must(t, os.Rename(path+".new", path))
	}
	value := -3
	testenv.Measure(t, lookAgain/4, func() error {
		time.Sleep(lookAgain + 100*time.Millisecond) // now the directory is watched
		value--
		began := time.Now()
		replace(strconv.Itoa(value))
		next(value)
		if took := time.Since(began); took > lookAgain/2 {
			return fmt.Errorf("took %v: inotify did not tell", took)
		}
		return nil
	})
	replace("99999999999")
	for text := ""; !strings.Contains(text, "ignored"); {
		select {
		case text = <-errs:
		case n := <-out:
			t.Fatalf("%+v", n)
		case <-time.After(10 * time.Second):
			t.Fatal("no error")
		}
	}
	replace("8")
	next(8)
	hosttest.Must(t, os.WriteFile(path, nil, 0o600))
	next(0)
	hosttest.Must(t, os.WriteFile(path, []byte("9"), 0o600))
	next(9)
	hosttest.Must(t, os.Remove(path))
	next(0)
}

// A file that is rewritten in place is empty for a moment, which must not be read as 0.
func TestBrieflyEmptyFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "f")
		hosttest.Must(t, os.WriteFile(path, nil, 0o600))
		time.AfterFunc(emptyFor/2, func() { hosttest.AppendLine(path, "7") })
		if n, err := readNumber(path); n != 7 || err != nil {
			t.Errorf("got %d, %v", n, err)
		}
	})
}

func TestNumberAsEditorsSaveIt(t *testing.T) {
	for _, raw := range []string{"12\r\n", "\ufeff12\r\n", "\xff\xfe1\x002\x00\r\x00\n\x00"} {
		file := filepath.Join(t.TempDir(), "weight")
		if err := os.WriteFile(file, []byte(raw), 0o600); err != nil {
			t.Fatal(err)
		}
		if n, err := readNumber(file); n != 12 || err != nil {
			t.Errorf("%q: %d, %v", raw, n, err)
		}
	}
}
