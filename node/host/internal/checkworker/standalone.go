package checkworker

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"quorate/internal/program/control"
	"quorate/node/host/internal/ctlsock"
)

// serve answers clusterctl on the control socket until ctx ends.
func (w *worker) serve(ctx context.Context) {
	sock, err := ctlsock.Listen(w.cfg.RunDir)
	if err != nil {
		w.cfg.Log.Warn("cannot open the control socket, so \"clusterctl services\" is unavailable",
			"error", err)
		return
	}
	srv := &http.Server{ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		MaxHeaderBytes: 64 << 10,
		Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			var q control.Question
			if r.URL.Path != control.AskPath || json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&q) != nil {
				pid, file, _ := control.ReadLock(w.cfg.RunDir)
				rw.WriteHeader(http.StatusMisdirectedRequest)
				_ = json.NewEncoder(rw).Encode(control.Standalone{Node: w.cfg.Node, PID: pid, File: file})
				return
			}
			ctx, cancel := context.WithTimeout(r.Context(), 2*connsLimit)
			defer cancel()
			got, err := w.inquire(ctx, q)
			if err != nil {
				http.Error(rw, err.Error(), http.StatusGatewayTimeout)
				return
			}
			_ = json.NewEncoder(rw).Encode(got)
		})}
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	_ = srv.Serve(sock)
	_ = os.Remove(filepath.Join(w.cfg.RunDir, "ctl.sock"))
}
