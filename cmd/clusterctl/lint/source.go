package lint

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unsafe"
	"weak"

	"quorate/config"
	"quorate/internal/program/console"
	"quorate/node/host/conffile"
)

// Stdin is what a configuration read from standard input is called.
const Stdin = "stdin.conf"

// Overlay is a Source with a few files in memory over another.
type Overlay struct {
	config.Files
	config.Source
}

// ReadFile implements config.Source.
func (o Overlay) ReadFile(p string) ([]byte, error) {
	if b, ok := o.Files[p]; ok {
		return []byte(b), nil
	}
	return o.Source.ReadFile(p)
}

// Glob implements config.Source.
func (o Overlay) Glob(p string) ([]string, error) { return o.Source.Glob(p) }

// Disk reads configuration files of this host, and standard input.
type Disk struct {
	conffile.Source
	In io.Reader // what "-" and Stdin mean
	// streams has what was read from standard input, pipes and devices. Commands read a file several
	// times, and these would be empty the second time.
	streams map[string]stream
	// large has the large files that are still in memory. Each reading of a file may refer to its text,
	// and would otherwise keep a copy of its own.
	large map[string]largeFile
}

// minLarge is the size from which a file is shared.
const minLarge = 1 << 20

type largeFile struct {
	text weak.Pointer[byte]
	info fs.FileInfo
}

// readShared reads a file, unless it is large, unchanged and still in memory.
func (d *Disk) readShared(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() < minLarge {
		return d.Source.ReadFile(path)
	}
	old := d.large[path]
	if text := old.text.Value(); text != nil && sameVersion(old.info, info) {
		return unsafe.Slice(text, info.Size()), nil
	}
	text, err := d.Source.ReadFile(path)
	if err == nil && int64(len(text)) == info.Size() {
		if d.large == nil {
			d.large = map[string]largeFile{}
		}
		d.large[path] = largeFile{weak.Make(&text[0]), info}
	}
	return text, err
}

func sameVersion(a, b fs.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

type stream struct {
	text []byte
	err  error
}

var _ config.Modes = (*Disk)(nil)

// ReadFile implements config.Source.
func (d *Disk) ReadFile(path string) ([]byte, error) {
	s, known := d.streams[path]
	switch {
	case known:
		return s.text, s.err
	case path == Stdin:
		if s.text, s.err = conffile.ReadAll(d.In, 0); s.err != nil {
			s.err = fmt.Errorf("standard input: %w", s.err)
		}
	default:
		s.text, s.err = d.readShared(path)
		if mode, err := d.Source.Mode(path); err != nil || mode.IsRegular() {
			return s.text, s.err
		}
	}
	if d.streams == nil {
		d.streams = map[string]stream{}
	}
	d.streams[path] = s
	return s.text, s.err
}

// Mode returns the permissions of a file where a daemon reads it. A copy elsewhere, such as one
// under version control, has those of its author.
func (d *Disk) Mode(path string) (fs.FileMode, error) {
	if abs, err := filepath.Abs(path); err == nil && path != Stdin && strings.HasPrefix(abs, "/etc/") {
		return d.Source.Mode(path)
	}
	return 0o600, nil
}

// Open returns the name under which a file given on the command line is read, or a usage error.
func (d *Disk) Open(arg string) (string, error) {
	if arg == "-" {
		return Stdin, nil
	}
	st, err := os.Stat(arg)
	if err == nil && st.IsDir() {
		err = fmt.Errorf("%s is a directory", arg)
	}
	if err == nil {
		var f *os.File
		if f, err = conffile.Open(arg); err == nil {
			_ = f.Close()
		}
	}
	if err != nil {
		return "", console.Usagef("cannot read the configuration: %v", err)
	}
	return arg, nil
}

// ShortHost is this host's name up to the first dot, the default name of a node.
func ShortHost() string {
	h, err := os.Hostname()
	if err != nil {
		return ""
	}
	h, _, _ = strings.Cut(h, ".")
	return h
}
