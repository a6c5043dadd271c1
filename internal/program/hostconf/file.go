package hostconf

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node/host/conffile"
)

// Main is the name of the main file in a merged configuration.
const Main = "keepalived.conf"

// SourcePath stands for the file's path in the generations and local configurations that a reload makes.
const SourcePath = "(keepalived.conf)"

// File is a host's configuration as keepalived reads it.
type File struct {
	Path, ConfigID string
	// Text has no includes, variables or conditions. The lines that keepalived ignores are comments.
	Text  string
	Stamp Stamp

	root    string
	ignored []ignoredLine
}

// ignoredLine is a line of File.Text that keepalived ignores.
type ignoredLine struct {
	text    string
	finding config.Diagnostic
}

// IgnoresMoreThan reports whether the file has a line that keepalived ignores, and that an earlier Text lacks.
func (f File) IgnoresMoreThan(earlier string) bool {
	return slices.ContainsFunc(f.ignored, func(l ignoredLine) bool { return !l.isIn(earlier) })
}

// Loses returns an error for each ignored line about an election, authentication or a script, unless an earlier
// Text ignores it too. A lost brace or quote is the usual cause.
func (f File) Loses(earlier ...string) (lost config.Diagnostics) {
	for _, l := range f.ignored {
		if d := l.finding; d.Vital && !slices.ContainsFunc(earlier, l.isIn) {
			d.Severity = config.Error
			lost = append(lost, d)
		}
	}
	return lost
}

// isIn reports whether another Text ignores the line too.
func (l ignoredLine) isIn(text string) bool { return strings.Contains(text, l.text) }

// Load reads a configuration. root is the directory under which its paths are found, or "". The diagnostics refer
// to Text, unless that is empty.
func Load(root, path, configID string) (File, config.Diagnostics) {
	return LoadWith(conffile.Source{}, root, path, configID)
}

// LoadWith is Load with the environment of another process.
func LoadWith(env config.Environment, root, path, configID string) (File, config.Diagnostics) {
	src := &stamper{Environment: env, root: root, stamp: Stamp{Files: map[string]FileStamp{}}}
	text, found := config.Merge(Main, []string{configID}, map[string]string{configID: path},
		func(string) config.Source { return src })
	f := File{Path: path, ConfigID: configID, Text: text, Stamp: src.stamp, root: root}
	lines := strings.Split(text, "\n")
	for _, d := range found {
		if d.Code == config.LeftOut && d.Line > 0 && int(d.Line) <= len(lines) {
			f.ignored = append(f.ignored, ignoredLine{leftOutLine(lines[d.Line-1]), d})
		}
	}
	return f, found
}

// Stamp tells whether the files of a configuration have changed, even to a user who may not read them.
type Stamp struct {
	Files map[string]FileStamp `json:"files"`
	Globs []string             `json:"globs,omitempty"` // the patterns of the includes
}

// FileStamp describes one file.
type FileStamp struct {
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified"`
	SHA256   string    `json:"sha256"`
}

func digest(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }

// Changed returns a file that was modified, added or deleted, or "". If the main file cannot be seen, nothing can.
func (s Stamp) Changed(main string) string {
	if _, err := os.Stat(main); err != nil {
		return ""
	}
	for _, path := range slices.Sorted(maps.Keys(s.Files)) {
		was := s.Files[path]
		now, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist), err == nil && now.Size() != was.Size:
			return path
		case err == nil && !now.ModTime().Equal(was.Modified):
			if text, err := (conffile.Source{}).ReadFile(path); err != nil || digest(text) != was.SHA256 {
				return path
			}
		}
	}
	for _, pattern := range s.Globs {
		paths, _ := conffile.Source{}.Glob(pattern)
		for _, path := range paths {
			if _, known := s.Files[path]; !known && isRegular(path) {
				return path
			}
		}
	}
	return ""
}

func isRegular(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular()
}

// stamper is a config.Source that stamps what it reads.
type stamper struct {
	config.Environment
	root  string
	stamp Stamp
}

func (s *stamper) ReadFile(path string) ([]byte, error) {
	st, statErr := os.Stat(s.root + path) // first, so that an edit during the reading counts as a change
	text, err := conffile.Source{}.ReadFile(s.root + path)
	if err == nil && statErr == nil {
		s.stamp.Files[path] = FileStamp{Size: st.Size(), Modified: st.ModTime(), SHA256: digest(text)}
	}
	return text, err
}

func (s *stamper) Glob(pattern string) ([]string, error) {
	if !slices.Contains(s.stamp.Globs, pattern) {
		s.stamp.Globs = append(s.stamp.Globs, pattern)
	}
	paths, err := conffile.Source{}.Glob(s.root + pattern)
	for k := range paths {
		paths[k] = strings.TrimPrefix(paths[k], s.root)
	}
	return paths, err
}

// Stored makes a lone CR white space, as in keepalived.
func (s *stamper) Stored() {}
