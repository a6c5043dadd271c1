package journal

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/internal/base/durable"
	"quorate/internal/base/pulse"
	"quorate/node"
)

// Journal keeps the last events of this director, on disk as well. Transitions, and what they can
// come of, have a ring of their own: no flapping check pushes them out. So have the changes that
// somebody asked for. In a full ring the subject with the most entries gives up its oldest one.
//
// Memory has the truth, files follow it: a line per entry with its check sum, appended. After a
// failed write, a torn line or too many lines a file is written anew as a whole.
type Journal struct {
	mu    sync.Mutex
	last  uint64
	rings []*ring
	kick  chan struct{}
	news  chan struct{} // closed when there is another entry
	clock wallClock
	count map[node.EventKind]uint64 // since this process began
}

// Counts is how often each kind of event has happened since this process began.
func (j *Journal) Counts() map[node.EventKind]uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.count)
}

// ring is one file and what it holds.
type ring struct {
	path    string
	entries []*entry       // oldest first
	count   map[string]int // by subject
	saved   uint64         // the number of the last entry in the file
	lines   int            // in the file
	anew    bool           // the file is to be written as a whole
}

type entry struct {
	number uint64
	savedEntry
}

// savedEntry is a line of a file.
type savedEntry struct {
	node.Entry
	Boot string        `json:"boot,omitempty"` // start of the host during which it was made, see wallClock
	Set  time.Duration `json:"set,omitempty"`  // wallClock.set that Time belongs to
}

const (
	maxEntries = 1000     // entries of a ring
	maxText    = 2 << 10  // bytes of a text in an entry
	maxFile    = 16 << 20 // bytes read of a file at most
	savePause  = time.Second
	saveAgain  = 10 * time.Second // after a failed write
)

// newJournal is an empty journal of a director, dated by its wall clock.
func New(director string, wall func() time.Time) *Journal {
	j := &Journal{kick: make(chan struct{}, 1), news: make(chan struct{}),
		clock: newWallClock(director, wall),
		count: map[node.EventKind]uint64{}}
	for range 3 {
		j.rings = append(j.rings, &ring{count: map[string]int{}})
	}
	return j
}

// ringOf is the place of an entry.
func (j *Journal) ringOf(e node.Entry) *ring {
	if e.Event == node.EventAuditChange {
		return j.rings[2]
	}
	if e.Event.IsNoise() {
		return j.rings[1]
	}
	return j.rings[0]
}

// subject is what shares the room of a ring: an instance's changes of state, its other events.
func (e *entry) subject() string {
	if e.From != "" {
		return "state of " + e.Instance
	}
	return string(e.Event) + " " + e.Instance
}

// Add enters what has happened. It waits for no disk.
func (j *Journal) Add(e node.Entry) {
	for _, s := range []*string{&e.Detail, &e.Todo, &e.Trigger, &e.Instance} {
		if len(*s) > maxText {
			*s = strings.ToValidUTF8((*s)[:maxText], "") + " …"
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.look()
	e.Time = j.clock.inFlight(e.Time)
	j.enter(e)
}

func (j *Journal) enter(e node.Entry) {
	j.last++
	j.count[e.Event]++
	j.ringOf(e).add(&entry{j.last, savedEntry{e, j.clock.boot, j.clock.set}})
	close(j.news)
	j.news = make(chan struct{})
	select {
	case j.kick <- struct{}{}:
	default:
	}
}

func (r *ring) add(e *entry) {
	if len(r.entries) >= maxEntries {
		most := 0
		for _, n := range r.count {
			most = max(most, n)
		}
		at := slices.IndexFunc(r.entries, func(e *entry) bool { return r.count[e.subject()] == most })
		r.drop(at)
	}
	r.entries = append(r.entries, e)
	r.count[e.subject()]++
}

func (r *ring) drop(at int) {
	s := r.entries[at].subject()
	if r.count[s]--; r.count[s] == 0 {
		delete(r.count, s)
	}
	r.entries = slices.Delete(r.entries, at, at+1)
}

// List returns the entries since an instant, oldest first, without those of the audit.
func (j *Journal) List(since time.Time) []node.Entry { return j.since(since, j.rings[:2]) }

// Mark returns a number that changes with each entry that can explain a move.
func (j *Journal) Mark() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	if list := j.rings[0].entries; len(list) > 0 {
		return list[len(list)-1].number
	}
	return 0
}

// Audit returns who has changed what since then.
func (j *Journal) Audit(since time.Time) []node.Entry { return j.since(since, j.rings[2:]) }

func (j *Journal) since(since time.Time, rings []*ring) []node.Entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.look()
	out := []node.Entry{}
	for _, r := range rings {
		for _, e := range r.entries {
			if at := j.dated(e); !at.Before(since) {
				out = append(out, e.Entry)
				out[len(out)-1].Time = at
			}
		}
	}
	slices.SortStableFunc(out, func(a, b node.Entry) int { return a.Time.Compare(b.Time) })
	return out
}

// After returns the entries behind a number, in the order in which they came, the number of the
// last one, and what is closed with the next. An entry that a flood has pushed out is missing.
func (j *Journal) After(n uint64) (out []node.Entry, last uint64, news <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.look()
	var found []*entry
	for _, r := range j.rings[:2] {
		for _, e := range slices.Backward(r.entries) {
			if e.number <= n {
				break
			}
			found = append(found, e)
		}
	}
	slices.SortFunc(found, func(a, b *entry) int { return cmp.Compare(a.number, b.number) })
	for _, e := range found {
		out = append(out, e.Entry)
		out[len(out)-1].Time = j.dated(e)
	}
	return out, j.last, j.news
}

// Open reads what a process before this one has written to a directory, and writes there from now
// on.
func (j *Journal) Open(dir string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var errs []error
	for k, name := range []string{"transitions.journal", "events.journal", "audit.journal"} {
		r := j.rings[k]
		r.path = filepath.Join(dir, name)
		f, err := os.Open(r.path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = j.read(r, f)
			_ = f.Close()
		}
		if err != nil {
			r.anew = true
			errs = append(errs, fmt.Errorf("%s: %w", r.path, err))
		}
	}
	j.look()
	j.redate()
	return errors.Join(errs...)
}

// read takes every whole line. A damaged one, as a crash or a full disk leaves it, costs itself
// only.
func (j *Journal) read(r *ring, f io.Reader) error {
	b := bufio.NewReader(io.LimitReader(f, maxFile))
	damaged := 0
	for {
		line, err := b.ReadBytes('\n')
		if len(line) > 0 {
			r.lines++
			if e, ok := decodeEntry(line); ok {
				j.last++
				r.add(&entry{j.last, e})
			} else {
				damaged++
			}
		}
		if err != nil {
			r.saved = j.last
			if damaged > 0 {
				return fmt.Errorf("%d damaged lines skipped", damaged)
			}
			if !errors.Is(err, io.EOF) {
				return err
			}
			return nil
		}
	}
}

// encodeEntry is a line: the check sum of the JSON text, and that text.
func encodeEntry(to *bytes.Buffer, e savedEntry) {
	text, _ := json.Marshal(e) // plain fields: it always has one
	fmt.Fprintf(to, "%08x %s\n", crc32.ChecksumIEEE(text), text)
}

func decodeEntry(line []byte) (e savedEntry, ok bool) {
	sum, text, cut := bytes.Cut(line, []byte(" "))
	text, whole := bytes.CutSuffix(text, []byte("\n"))
	ok = cut && whole && string(sum) == fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) &&
		json.Unmarshal(text, &e) == nil
	return e, ok
}

// Run writes to the files until ctx ends, and then once more. Nobody waits for it. tell hears of
// the first failure, and of the first success after one.
func (j *Journal) Run(ctx context.Context, tell func(error)) {
	failed := false
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-j.kick:
		case <-time.After(pulse.Next(clockEvery)):
			j.mu.Lock()
			j.look()
			j.mu.Unlock()
		}
		err := j.save()
		if (err != nil) != failed {
			failed = err != nil
			tell(err)
		}
		pause := savePause
		if failed {
			pause = saveAgain
			select {
			case j.kick <- struct{}{}: // there is still something to write
			default:
			}
		}
		pulse.Sleep(ctx, pause)
	}
	_ = j.save() // whoever reads the log knows by now
}

// save brings the files up to date.
func (j *Journal) save() error {
	var errs []error
	for _, r := range j.rings {
		var text bytes.Buffer
		j.mu.Lock()
		anew := r.anew || r.lines > 3*maxEntries
		lines, upTo := 0, r.saved
		for _, e := range r.entries {
			if anew || e.number > r.saved {
				encodeEntry(&text, e.savedEntry)
				lines++
				upTo = e.number
			}
		}
		path := r.path
		j.mu.Unlock()
		if path == "" || lines == 0 && !anew {
			continue
		}
		err := write(path, text.Bytes(), anew)
		j.mu.Lock()
		if r.anew = err != nil; err == nil {
			if r.saved = upTo; anew {
				r.lines = 0
			}
			r.lines += lines
		}
		j.mu.Unlock()
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// write appends to a file or replaces it.
func write(path string, text []byte, anew bool) (err error) {
	if anew {
		tmp := path + ".new"
		if err = durable.WriteSynced(tmp, text); err == nil {
			err = os.Rename(tmp, path)
		}
		if err != nil {
			_ = os.Remove(tmp)
		}
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
