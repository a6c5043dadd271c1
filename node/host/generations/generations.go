package generations

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorate/cluster"
	"quorate/config"
	"quorate/internal/base/durable"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/statedir"
)

// keep is how many generations stay on this director's disk. The store keeps more.
const keep = 20

// activeName is the file with the number of the generation to run.
const activeName = "active"

// Errors of Generations. Test with errors.Is.
var (
	// ErrNone means that this director has never been given a configuration.
	ErrNone = errors.New("this director has no configuration generation yet")
	// ErrDamaged means that a file is there but is not what was written.
	ErrDamaged = errors.New("damaged")
)

// FallbackError comes together with a usable generation: the active one could not be
// read, the newest intact one was taken instead.
type FallbackError struct {
	Active int64 // 0 when even the number is unreadable
	Used   int64
	Err    error // what is wrong with the active one
}

func (e *FallbackError) Error() string {
	return fmt.Sprintf("active generation %d is unreadable (%v); using generation %d", e.Active, e.Err,
		e.Used)
}

// Unwrap returns what is wrong with the active generation.
func (e *FallbackError) Unwrap() error { return e.Err }

// Dir is the directory of configurations this director was given, so that it
// boots without quorum. Files: gen-N.packed, and active with the number of the one to run.
// Every file is written under another name, synced and renamed: a crash at any moment
// leaves the old or the new file, never half of one.
type Dir struct {
	Path string
	Self cluster.Member // who this director is to the others
	// Policy is what they may run and write here.
	Policy *scriptpolicy.Policy
	// Cache speeds up Load; it may be nil.
	Cache cluster.Cache

	parsing sync.Mutex  // guards memo: a worker may stage one generation while it loads another
	memo    config.Memo // of the one read last
	state   string      // the directory that the cluster worker owns with all below; empty: that above Dir
}

// readFile reads a file as root may: the cluster worker has written it, which may be an intruder's.
func (s *Dir) readFile(name string) ([]byte, error) { return s.file(name).Read() }

// Save writes a generation and returns once it is on the disk.
func (s *Dir) Save(g cluster.Generation) error {
	if err := g.Check(); err != nil {
		return fmt.Errorf("cannot save generation %d: %w", g.Number, err)
	}
	value, err := g.Pack(nil)
	if err != nil {
		return fmt.Errorf("generation %d: %w", g.Number, err)
	}
	if _, err := s.Head(g.Number); errors.Is(err, statedir.ErrNewer) {
		return fmt.Errorf("cannot save generation %d: %w", g.Number, err)
	}
	// The value begins with a JSON object. In the store, the schema version covers its format.
	value = append(fmt.Appendf(nil, `{"version":%d,`, statedir.Version), value[1:]...)
	// The sum also covers what Hash does not: author, time, message.
	b := append(fmt.Appendf(nil, "%x\n", sha256.Sum256(value)), value...)
	if err := s.write(s.name(g.Number), b); err != nil {
		return fmt.Errorf("cannot save generation %d: %w", g.Number, err)
	}
	_ = os.Remove(s.oldName(g.Number))
	s.prune(g.Number)
	return nil
}

// Load reads one generation and verifies it. A missing one is os.ErrNotExist, a torn or altered one
// ErrDamaged.
func (s *Dir) Load(n int64) (cluster.Generation, error) {
	path, b, err := s.read(n)
	if err != nil {
		return cluster.Generation{}, err
	}
	return decode(path, n, b, func(value []byte) (cluster.Generation, error) {
		return cluster.DecodeCached(value, s.Cache)
	})
}

// LoadSaved is a faster Load for a generation that Save has just written. It verifies the file's
// checksum, but not the hash of the configuration, which Save has verified.
func (s *Dir) LoadSaved(n int64) (cluster.Generation, error) {
	path, b, err := s.read(n)
	if err != nil {
		return cluster.Generation{}, err
	}
	return decode(path, n, b, cluster.DecodeVerified)
}

// Head is Load without the files, which are not unpacked.
func (s *Dir) Head(n int64) (cluster.Generation, error) {
	path, b, err := s.read(n)
	if err != nil {
		return cluster.Generation{}, err
	}
	value, err := readableValue(path, b)
	if err != nil {
		return cluster.Generation{}, err
	}
	return cluster.Generations{{Key: cluster.GenerationKey(n), Value: value}}.Head(n)
}

func decode(path string, n int64, b []byte,
	unpack func([]byte) (cluster.Generation, error)) (cluster.Generation, error) {
	value, err := readableValue(path, b)
	if err != nil {
		return cluster.Generation{}, err
	}
	g, err := unpack(value)
	if err != nil {
		return cluster.Generation{}, damaged(path, err)
	}
	if g.Number != n {
		return cluster.Generation{}, fmt.Errorf("%s: %w: the file contains generation %d",
			path, ErrDamaged, g.Number)
	}
	return g, nil
}

func (s *Dir) read(n int64) (path string, b []byte, err error) {
	path = s.name(n)
	b, err = s.readFile(filepath.Base(path))
	if errors.Is(err, os.ErrNotExist) {
		path = s.oldName(n)
		b, err = s.readFile(filepath.Base(path))
	}
	if err != nil {
		err = fmt.Errorf("generation %d: %w", n, err)
	}
	return path, b, err
}

// wholeValue returns the generation in a file, of which it makes sure that nothing is missing.
func wholeValue(path string, b []byte) ([]byte, error) {
	sum, value, _ := bytes.Cut(b, []byte("\n"))
	if bytes.HasPrefix(b, []byte("{")) { // of older versions
		var d struct {
			Sum        string          `json:"sum"`
			Generation json.RawMessage `json:"generation"`
		}
		if err := json.Unmarshal(b, &d); err != nil {
			return nil, damaged(path, fmt.Errorf("incomplete file of %d bytes: %w", len(b), err))
		}
		sum, value = []byte(d.Sum), d.Generation
	}
	if is := sha256.Sum256(value); hex.EncodeToString(is[:]) != string(sum) {
		return nil, damaged(path, errors.New("its checksum does not match"))
	}
	return value, nil
}

// readableValue is wholeValue for a format version that this release knows.
func readableValue(path string, b []byte) ([]byte, error) {
	value, err := wholeValue(path, b)
	if err != nil {
		return nil, err
	}
	header, _, _ := bytes.Cut(value, []byte("\n"))
	return value, statedir.CheckVersion(path, header)
}

func damaged(path string, err error) error { return fmt.Errorf("%s: %w: %w", path, ErrDamaged, err) }

// SetActive makes an intact, saved generation the one Active returns.
func (s *Dir) SetActive(n int64) error {
	path, b, err := s.read(n)
	if err == nil {
		_, err = readableValue(path, b)
	}
	if err != nil {
		return fmt.Errorf("cannot activate generation %d: %w", n, err)
	}
	if err := s.writeBoth(filepath.Join(s.Path, activeName), fmt.Appendf(nil, "%d\n", n)); err != nil {
		return fmt.Errorf("cannot activate generation %d: %w", n, err)
	}
	s.dropSparesExcept(path)
	statedir.WriteSpare(path, b, s.write)
	return nil
}

// ActiveNumber is the number in the file active, ErrNone when there is no such file.
func (s *Dir) ActiveNumber() (int64, error) {
	b, err := s.readFile(activeName)
	if errors.Is(err, os.ErrNotExist) {
		return 0, ErrNone
	}
	if err != nil {
		return 0, err
	}
	return parseActive(filepath.Join(s.Path, activeName), b)
}

func parseActive(path string, b []byte) (int64, error) {
	text, whole := bytes.CutSuffix(b, []byte("\n")) // without it the number may be cut short
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < 1 || !whole {
		return 0, fmt.Errorf("%s: %w: %.40q is not a generation number", path, ErrDamaged, b)
	}
	return n, nil
}

// Active returns the generation to run. With a *FallbackError the returned generation is usable
// all the same. ErrNone means that there is nothing to run.
func (s *Dir) Active() (cluster.Generation, error) {
	n, err := s.ActiveNumber()
	if errors.Is(err, ErrNone) {
		return cluster.Generation{}, ErrNone // staged generations are not for running
	}
	if err == nil {
		var g cluster.Generation
		if g, err = s.Load(n); err == nil {
			return g, nil
		}
	}
	numbers, lerr := s.List()
	if lerr != nil {
		return cluster.Generation{}, errors.Join(err, lerr)
	}
	slices.Reverse(numbers)
	// The newest below the active one was active before it; newer ones may only have been staged.
	for _, older := range []bool{true, false} {
		for _, m := range numbers {
			if older != (n == 0 || m < n) {
				continue
			}
			if g, lerr := s.Load(m); lerr == nil {
				return g, &FallbackError{Active: n, Used: m, Err: err}
			}
		}
	}
	return cluster.Generation{}, fmt.Errorf("no intact generation in %s: %w", s.Path, err)
}

// List returns the numbers that are on the disk, ascending, intact or not.
func (s *Dir) List() ([]int64, error) {
	entries, err := os.ReadDir(s.Path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var out []int64
	for _, e := range entries {
		num, ok := strings.CutPrefix(e.Name(), "gen-")
		num, ending, _ := strings.Cut(num, ".")
		if n, err := strconv.ParseInt(num, 10, 64); ok && (ending == "packed" || ending == "json") &&
			err == nil && n > 0 {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// prune removes all but the last generations, never the active one or the one just saved. Failing
// to remove costs only space, and is tried again with the next Save.
func (s *Dir) prune(saved int64) {
	// What crashed writers left behind; a young one may belong to a living writer.
	if left, err := filepath.Glob(filepath.Join(s.Path, ".tmp-*")); err == nil {
		for _, p := range left {
			if st, err := os.Stat(p); err == nil && time.Since(st.ModTime()) > time.Hour {
				_ = os.Remove(p)
			}
		}
	}
	numbers, err := s.List()
	if err != nil || len(numbers) <= keep {
		return
	}
	active, err := s.ActiveNumber()
	if err != nil && !errors.Is(err, ErrNone) {
		return // which one to spare is unknown
	}
	for _, n := range numbers[:len(numbers)-keep] {
		if n != active && n != saved {
			_ = os.Remove(s.name(n))
			_ = os.Remove(s.oldName(n))
		}
	}
}

func (s *Dir) name(n int64) string {
	return filepath.Join(s.Path, fmt.Sprintf("gen-%d.packed", n))
}

// oldName is the file of older versions, in JSON.
func (s *Dir) oldName(n int64) string {
	return filepath.Join(s.Path, fmt.Sprintf("gen-%d.json", n))
}

// write replaces a file whole and durably. The files hold passwords: mode 0600.
func (s *Dir) write(path string, b []byte) error {
	if err := os.MkdirAll(s.Path, 0o700); err != nil {
		return err
	}
	return durable.ReplaceShared(path, b, 0o600)
}

// Staged is where generations lie that the cluster is about to activate, beside those that were.
func (s *Dir) Staged() *Dir {
	return &Dir{Path: filepath.Join(s.Path, "staged"), state: filepath.Dir(s.Path)}
}
