package flows

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"
	"weak"

	"quorate/cluster/flows"
	"quorate/internal/base/durable"
)

// saveEvery is how often the persistence templates are saved, if they have changed.
const saveEvery = time.Minute

// templates is the file with the persistence templates. It has one caller at a time.
type templates struct {
	file string // empty: there is none
	log  *slog.Logger
	at   time.Time                 // when they were saved
	of   weak.Pointer[flows.Table] // those of this table
	rev  int64                     // at this revision
}

// begin returns the table that directors begin with where none has one.
func (s *templates) begin(seed uint64) *flows.Table {
	t := flows.NewTable(seed)
	if s.file == "" {
		return t
	}
	b, err := os.ReadFile(s.file)
	if err == nil {
		err = t.Recall(b, time.Now())
	}
	switch {
	case err == nil:
		s.log.Info("restored the IPVS persistence entries from disk", "clients",
			t.Len())
	case !errors.Is(err, fs.ErrNotExist):
		s.log.Warn("cannot restore the persistence entries; clients may get different real servers", "error", err)
	}
	return t
}

// save writes those of a log if there is something new.
func (s *templates) save(l Log) {
	if s.file == "" || !l.Joined() {
		return
	}
	var file []byte
	var of weak.Pointer[flows.Table]
	rev := int64(0)
	l.View(func(t *flows.Table) {
		of = weak.Make(t)
		if rev = t.TemplatesRev(); rev != 0 && (rev != s.rev || of != s.of) {
			file = t.Templates(time.Now())
		}
	})
	s.at = time.Now()
	if file == nil {
		return
	}
	if err := durable.ReplaceFile(s.file, file); err != nil {
		s.log.Warn("cannot save the persistence entries; retrying", "error", err)
		return
	}
	s.rev, s.of = rev, of
}
