package daemon

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"log/syslog"
	"os"

	"github.com/coreos/go-systemd/v22/journal"
)

// severities writes each record with the severity of its level, so that a syslog daemon can sort,
// forward and alarm by it. syslogd stamps the time. Its connection is made again when a write
// fails: syslogd may be restarted.
type severities struct {
	debug, info, warning, err slog.Handler
}

// writer takes one record, as the methods of a syslog.Writer do.
type writer func(string) error

func (w writer) Write(b []byte) (int, error) { return len(b), w(string(b)) }

// openSyslog connects to this host's syslog daemon. ident is what filters of log lines look for.
func openSyslog(facility syslog.Priority, ident string, level slog.Level) (slog.Handler, error) {
	w, err := syslog.New(facility|syslog.LOG_INFO, ident)
	if err != nil {
		return nil, err
	}
	text := func(to io.Writer) slog.Handler {
		return newTextLog(to,
			&slog.HandlerOptions{Level: level, ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
				if len(groups) == 0 && (a.Key == slog.TimeKey || a.Key == slog.LevelKey) {
					return slog.Attr{}
				}
				return a
			}})
	}
	return severities{text(writer(w.Debug)), text(writer(w.Info)), text(writer(w.Warning)),
		text(writer(w.Err))}, nil
}

// toStderr writes records to standard error. If that is systemd's journal, each begins with its
// severity, for journalctl -p (sd-daemon(3)). While tag returns one, the records get that tag.
func toStderr(tag func() string, format func(io.Writer) slog.Handler) slog.Handler {
	if is, _ := journal.StderrIsJournalStream(); !is {
		return format(os.Stderr)
	}
	at := func(p syslog.Priority) slog.Handler {
		return format(writer(func(line string) error {
			if sendTagged(tag(), line, journal.Priority(p)) {
				return nil
			}
			_, err := fmt.Fprintf(os.Stderr, "<%d>%s", p, line)
			return err
		}))
	}
	return severities{at(syslog.LOG_DEBUG), at(syslog.LOG_INFO), at(syslog.LOG_WARNING), at(syslog.LOG_ERR)}
}

func (s severities) of(l slog.Level) slog.Handler {
	switch {
	case l >= slog.LevelError:
		return s.err
	case l >= slog.LevelWarn:
		return s.warning
	case l >= slog.LevelInfo:
		return s.info
	}
	return s.debug
}

func (s severities) Enabled(ctx context.Context, l slog.Level) bool { return s.of(l).Enabled(ctx, l) }

func (s severities) Handle(ctx context.Context, r slog.Record) error {
	return s.of(r.Level).Handle(ctx, r)
}

func (s severities) WithAttrs(list []slog.Attr) slog.Handler {
	return s.each(func(h slog.Handler) slog.Handler { return h.WithAttrs(list) })
}

func (s severities) WithGroup(name string) slog.Handler {
	return s.each(func(h slog.Handler) slog.Handler { return h.WithGroup(name) })
}

func (s severities) each(f func(slog.Handler) slog.Handler) slog.Handler {
	return severities{f(s.debug), f(s.info), f(s.warning), f(s.err)}
}
