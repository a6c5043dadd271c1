package conffile

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unsafe"

	"al.essio.dev/pkg/shellescape"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/base/textfile"
	"quorate/internal/program/dropin"
	"quorate/node/host/supervisor"
)

// Kept is where a standalone worker notes what it runs, so that the next one does not depend on
// what has become of the file: somebody may be in the middle of a change, or has written what is
// refused, when a worker dies.
type Kept struct {
	Path  string // empty: nothing is noted or looked for
	First supervisor.Inheritance
}

// KeptPath is the path of a worker's Kept file.
func KeptPath(runDir, worker string) string { return filepath.Join(runDir, worker+"-config.json") }

// Running returns the files that a standalone clusterd last loaded, which may have been edited since.
// path is the absolute path of the main file, and main is its name in files.
func Running(runDir string, pid int, path string) (main string, files config.Files, err error) {
	cwd := fmt.Sprintf("/proc/%d/cwd/", pid)
	want, _ := os.Stat(path)
	for _, worker := range []string{"checker", "vrrp"} { // the vrrp worker skips the includes in services
		kept := Kept{Path: KeptPath(runDir, worker)}.read()
		for name, text := range kept {
			if is, _ := os.Stat(cwd + name); filepath.Clean(name) == path || os.SameFile(is, want) {
				if files == nil || files[main] != text { // the checker's file may be left from an earlier run
					main, files = name, kept
				}
			}
		}
	}
	if files == nil {
		err = fmt.Errorf("%s has no copy of the running configuration; reload clusterd and try again", runDir)
	}
	return main, files, err
}

// Load returns a Load for standalone mode: it reads the file, and what that includes, each time
// it is called, but for the first reading of a worker that inherits. Its findings go to the log
// called findings, a line for each; errors make the reading fail. A file that had something in it
// and is empty now is being written by somebody, and no wish to give up every address: that is an
// error as well. Under the name keepalived, the lines that keepalived skips are no errors.
func Load(path string, opt config.Options, kept Kept, log,
	findings *slog.Logger) func() (*config.Config, int64, error) {
	full := false
	opt.Memo = &config.Memo{}
	read, asKeepalived := config.Parse, dropin.Current().AsKeepalived()
	if asKeepalived {
		read = config.ParseAsKeepalived
	}
	parse := func(src config.Source) (*config.Config, config.Diagnostics, error) {
		cfg, found := read(path, src, opt)
		if found.HasErrors() {
			return nil, found, fmt.Errorf("%s is refused: %s", path, found.Errors())
		}
		return cfg, found, nil
	}
	return func() (*config.Config, int64, error) {
		before, first := config.Files(nil), kept.First
		if kept.First = supervisor.InheritNothing; first != supervisor.InheritNothing {
			before = kept.read()
			full = some(before)
		}
		goOn := func() *config.Config {
			if before == nil {
				return nil
			}
			cfg, _, err := parse(remembered{before})
			if err != nil {
				log.Warn("the restarted worker cannot use the saved configuration; reading the "+
					"configuration file instead", "error", err)
			}
			return cfg
		}
		if first == supervisor.InheritAll {
			if cfg := goOn(); cfg != nil {
				log.Info("continuing with the previous configuration; reload clusterd to apply any " +
					"changes in the file")
				return cfg, 0, nil
			}
			before = nil
		}
		files := config.Files{}
		src := config.Source(recorder{Source{}, files})
		if asKeepalived {
			src = verbatim{recorder{Source{}, files}}
		}
		cfg, found, err := parse(src)
		switch decoded := decode(files); {
		case asKeepalived: // keep the lone CRs, so that the next worker reads the same
		case err == nil || full || maps.Equal(decoded, files):
			files = decoded
		default:
			if old, _, oldErr := parse(remembered{files}); oldErr == nil {
				// keepalived starts with this file, because it takes a lone CR for white space.
				log.Error("the configuration file contains stray carriage returns (CR); like keepalived, "+
					"clusterd read them as spaces", "error", found.Errors(),
					"remedy", "convert the line endings with clusterctl fmt -w FILE, then fix the errors and reload")
				cfg, err = old, nil
			}
		}
		if err == nil {
			bad := append(probe.JudgePatterns(cfg), probe.JudgeSSL(cfg.UsedSSL())...)
			found = append(found, bad...)
			for _, d := range found {
				if d.Code == config.CodeMasked { // the running configuration has the real value
					d.Severity = config.Error
					bad = append(bad, d)
				}
			}
			for _, h := range cfg.Cluster.Webhooks {
				found = append(found, config.Diagnostic{Severity: config.Warning, Pos: h.Pos, Keyword: "webhook",
					Message: "a standalone director does not send webhooks",
					Hint:    "to enable them, create a one-member cluster with clusterctl init --convert"})
			}
			if full && bad.HasErrors() { // servers would be down: reason enough to refuse a change, but not to begin with nothing
				err = fmt.Errorf("%s is refused: %s", path, bad.Errors())
			}
		}
		for _, d := range found {
			level := slog.LevelWarn
			if d.Severity == config.Error {
				level = slog.LevelError
			}
			findings.Log(context.Background(), level, d.Message, "file", d.File, "line", d.Line, "keyword",
				d.Keyword, "hint", d.Hint)
		}
		if err == nil && full && !some(files) {
			err = fmt.Errorf("%s was not loaded because it is empty; another program may still be writing "+
				"it. Reload when the file is complete. To release all VIPs and services, stop clusterd",
				path)
		}
		if err != nil {
			cfg := goOn()
			if cfg == nil && !full && found.HasErrors() && !asKeepalived { // probably written for keepalived
				err = fmt.Errorf("%w. keepalived skips most invalid lines, but clusterd does not. To "+
					"write a copy of the file without such lines, run clusterctl import %s --out NEW",
					err, shellescape.Quote(cmp.Or(opt.ConfigID, "d1")+"="+path))
			}
			if cfg == nil {
				return nil, 0, err
			}
			log.Error("cannot load the configuration file; continuing with the previous configuration",
				"error", err, "remedy", "fix the file and reload")
			return cfg, 0, nil
		}
		full = full || some(files)
		if err := kept.write(files); err != nil {
			log.Warn("cannot save the running configuration, so a worker that restarts will reread "+
				"the configuration file", "error", err)
		}
		return cfg, 0, nil
	}
}

// recorder is this host's files and notes what was read, as it was at that moment.
type recorder struct {
	Source
	files config.Files
}

func (r recorder) ReadFile(path string) ([]byte, error) {
	text, err := r.Source.ReadFile(path)
	if err == nil {
		// nobody changes what a Source has given away
		r.files[path] = unsafe.String(unsafe.SliceData(text), len(text))
	}
	return text, err
}

// verbatim is a recorder in whose files a lone CR is white space, as in keepalived.
type verbatim struct{ recorder }

func (verbatim) Stored() {}

// remembered is what was noted, with the environment of this process.
type remembered struct{ config.Files }

func (remembered) Env(name string) (string, bool) { return Source{}.Env(name) }

func (remembered) Stored() {}

var (
	_ config.Environment = remembered{}
	_ config.Stored      = remembered{}
)

// decode returns files as the parser has read them from the disk.
func decode(files config.Files) config.Files {
	out := make(config.Files, len(files))
	for name, raw := range files {
		out[name], _ = textfile.Decode(raw)
	}
	return out
}

// some says whether there is anything in files.
func some(files config.Files) bool {
	for _, text := range files {
		if strings.TrimSpace(text) != "" {
			return true
		}
	}
	return false
}

func (k Kept) write(files config.Files) error {
	if k.Path == "" {
		return nil
	}
	err := supervisor.ReplaceFile(k.Path, func(f io.Writer) error { return writeOctets(f, files) })
	if err != nil {
		_ = os.Remove(k.Path) // older than what runs: the file is a better guess
	}
	return err
}

// writeOctets writes what json.Marshal makes of a map[string][]byte: a comment or a password may be
// no UTF-8. The files may have megabytes, and a worker that starts has better things to do than to
// copy them four times.
func writeOctets(to io.Writer, files config.Files) error {
	w, chunk := bufio.NewWriterSize(to, 32<<10), make([]byte, 8<<10)
	_ = w.WriteByte('{') // a bufio.Writer keeps its error
	for k, name := range slices.Sorted(maps.Keys(files)) {
		key, err := json.Marshal(name)
		if err != nil {
			return err
		}
		if k > 0 {
			_ = w.WriteByte(',')
		}
		_, _ = fmt.Fprintf(w, "%s:\"", key)
		octets := base64.NewEncoder(base64.StdEncoding, w)
		for rest := files[name]; rest != ""; {
			n := copy(chunk, rest)
			_, _ = octets.Write(chunk[:n])
			rest = rest[n:]
		}
		_ = octets.Close()
		_ = w.WriteByte('"')
	}
	_ = w.WriteByte('}')
	return w.Flush()
}

// read returns nil if there is nothing that could be read.
func (k Kept) read() config.Files {
	var octets map[string][]byte
	b, err := os.ReadFile(k.Path)
	if err != nil || json.Unmarshal(b, &octets) != nil {
		return nil
	}
	files := config.Files{}
	for name, text := range octets {
		files[name] = string(text)
	}
	return files
}
