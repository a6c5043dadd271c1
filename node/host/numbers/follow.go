package numbers

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/nowait"
	"quorate/internal/base/textfile"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
)

// lookAgain is how often files are read without a hint: inotify tells nothing of /proc, of network
// file systems, and of a directory that did not exist when it was asked.
const lookAgain = time.Second

// Follow tells the number in each track_file, at once and on every change, until ctx ends. How
// the files come to be written does not matter: in place, by rename, or after they were missing.
func Follow(ctx context.Context, list, fresh []*config.TrackFile, policy *scriptpolicy.Policy,
	tell func(node.FileNumber), trouble func(key string, err error)) {
	var dirs []string
	for _, t := range list {
		dirs = append(dirs, filepath.Dir(t.File.V))
	}
	fresh = slices.Clone(fresh)
	last := map[string]int{}
	watch(ctx, dirs, func() {
		fresh = slices.DeleteFunc(fresh, func(t *config.TrackFile) bool { // its directory may appear later
			var err error
			if _, missing := os.Lstat(t.File.V); len(last) == 0 || missing != nil { // overwrite only at the start
				err = initFile(t, policy)
			}
			trouble("init_file of track_file "+t.Name, err)
			return err == nil
		})
	}, func() {
		for _, t := range list {
			n, err := 0, policy.Reads(t.File.V)
			if err == nil {
				n, err = readNumber(t.File.V)
			}
			trouble("track_file "+t.Name, err)
			was, known := last[t.Name]
			if errors.Is(err, errNumber) && known {
				continue // keepalived 2.2.7, measured: what cannot be a number changes nothing
			}
			if !known || n != was {
				last[t.Name] = n
				tell(node.FileNumber{File: t.Name, Number: n})
			}
		}
	})
}

// watch calls prepare and look at once, whenever a file in one of the directories changes, and every lookAgain,
// until ctx ends. The directories are watched between the two calls, so prepare may create them.
func watch(ctx context.Context, list []string, prepare, look func()) {
	hints := make(chan struct{}, 1)
	dirs := map[string]bool{}
	notes, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err == nil {
		f := os.NewFile(uintptr(notes), "inotify") // its Close ends the Read below
		defer f.Close()
		go func() {
			buf := make([]byte, 4096)
			for {
				if _, err := f.Read(buf); err != nil {
					return
				}
				nowait.Signal(hints)
			}
		}()
	}
	tick := time.NewTicker(lookAgain)
	defer tick.Stop()
	for {
		prepare()
		for _, dir := range list {
			if err == nil && !dirs[dir] {
				_, werr := unix.InotifyAddWatch(notes, dir, unix.IN_CLOSE_WRITE|unix.IN_MOVE|unix.IN_DELETE)
				dirs[dir] = werr == nil
			}
		}
		look()
		select {
		case <-ctx.Done():
			return
		case <-hints:
		case <-tick.C:
			// one that was removed and made again has no watch; to ask again for another is
			// harmless
			clear(dirs)
		}
	}
}

const emptyFor = 10 * time.Millisecond

var errNumber = errors.New("out of range, ignored")

// readNumber reads what strtol would: blanks, a sign, decimal, 0x or octal digits; what follows
// them does not matter. A file that is missing, empty or without a number is 0 (keepalived 2.2.7,
// measured).
func readNumber(path string) (int, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // a pipe must not stop us
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() {
		return 0, errors.Join(err, fmt.Errorf("%s is not a regular file", path))
	}
	buf := make([]byte, 128) // even, for UTF-16
	n, _ := f.Read(buf)
	if n == 0 { // perhaps it has just been cut and is about to be written: only one that stays empty is 0
		time.Sleep(emptyFor)
		n, _ = f.ReadAt(buf, 0)
	}
	v, err := leadingNumber(textfile.Text(buf[:n]))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return v, nil
}

func leadingNumber(text string) (int, error) {
	text = strings.TrimLeft(text, " \t\n\v\f\r")
	sign := ""
	if text != "" && (text[0] == '-' || text[0] == '+') {
		sign, text = strings.Trim(text[:1], "+"), text[1:]
	}
	base, set := 10, "0123456789"
	digits := func(s string) string {
		end := strings.IndexFunc(s, func(r rune) bool { return !strings.ContainsRune(set, r) })
		if end >= 0 {
			s = s[:end]
		}
		return s
	}
	switch {
	case strings.HasPrefix(text, "0x") || strings.HasPrefix(text, "0X"):
		base, set, text = 16, "0123456789abcdefABCDEF", text[2:]
	case strings.HasPrefix(text, "0"):
		base, set = 8, "01234567"
	}
	d := digits(text)
	if d == "" {
		return 0, nil
	}
	v, err := strconv.ParseInt(sign+d, base, 32)
	if err != nil {
		return 0, fmt.Errorf("number %s%s is %w", sign, d[:min(len(d), 20)], errNumber)
	}
	return int(v), nil
}

// initFile does what init_file [VALUE] [overwrite] says: the file is made if it is missing, or
// written in any case.
func initFile(t *config.TrackFile, policy *scriptpolicy.Policy) error {
	if t.Init == nil {
		return nil
	}
	path, err := policy.Writes(t.File.V)
	if err != nil {
		return err
	}
	value := "0"
	if len(t.Init) > 0 && t.Init[0] != "overwrite" {
		value = t.Init[0]
	}
	how := os.O_WRONLY | os.O_CREATE | os.O_EXCL
	if slices.Contains(t.Init, "overwrite") {
		how = os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	}
	f, err := os.OpenFile(path, how|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = f.WriteString(value + "\n")
	return errors.Join(err, f.Close())
}
