package daemon

import (
	"context"
	"io"
	"log/slog"
	"strings"
)

// textLog writes records for people. It leaves out a "detail" that the message already contains. The JSON log
// keeps that field, because programs read it.
type textLog struct{ slog.Handler }

func newTextLog(w io.Writer, opt *slog.HandlerOptions) slog.Handler {
	return textLog{slog.NewTextHandler(w, opt)}
}

func (h textLog) Handle(ctx context.Context, r slog.Record) error {
	short := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		if a.Key != "detail" || !strings.Contains(r.Message, a.Value.String()) {
			short.AddAttrs(a)
		}
		return true
	})
	return h.Handler.Handle(ctx, short)
}

func (h textLog) WithAttrs(list []slog.Attr) slog.Handler { return textLog{h.Handler.WithAttrs(list)} }

func (h textLog) WithGroup(name string) slog.Handler { return textLog{h.Handler.WithGroup(name)} }
