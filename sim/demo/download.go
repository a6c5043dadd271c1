package demo

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"quorate/internal/harness/poll"
	"quorate/sim/netns"
)

// A download is a number of blocks, which the server sends at a steady pace.
const (
	downloadPort = 8080
	blockSize    = 4096
	blockEvery   = 50 * time.Millisecond
	// downloadLimit ends a download that hangs.
	downloadLimit = time.Minute
)

// serveDownloads answers GET /BLOCKS on a host, until this process ends.
func serveDownloads(h *netns.Host) error {
	listener, err := h.Listen("tcp", fmt.Sprint(":", downloadPort))
	if err != nil {
		return fmt.Errorf("download server on %s: %w", h.Name(), err)
	}
	server := &http.Server{Handler: sendBlocks(h.Name()), ReadHeaderTimeout: downloadLimit}
	go func() { _ = server.Serve(listener) }()
	return nil
}

func sendBlocks(server string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		blocks, err := strconv.Atoi(r.URL.Path[1:])
		if err != nil {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Server", server)
		w.Header().Set("Content-Length", strconv.Itoa(blocks*blockSize))
		for range blocks {
			if _, err := w.Write(make([]byte, blockSize)); err != nil {
				return
			}
			if http.NewResponseController(w).Flush() != nil || poll.Sleep(r.Context(), blockEvery) != nil {
				return
			}
		}
	}
}

// download is what the client saw of one file.
type download struct {
	server string
	ended  time.Time
	err    error // nil if the whole file has arrived
}

// startDownloads returns once each download has begun. It takes the time that each should last. wait returns
// when all have ended.
func startDownloads(ctx context.Context, via *http.Transport, from netip.AddrPort,
	lengths []time.Duration) (wait func() []download, err error) {
	client := &http.Client{Transport: via, Timeout: downloadLimit}
	all := make([]download, len(lengths))
	var running sync.WaitGroup
	for k, length := range lengths {
		url := fmt.Sprintf("http://%v/%d", from, length/blockEvery)
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return nil, err
		}
		request.Close = true              // an idle keep-alive connection would prolong the drain
		answer, err := client.Do(request) //nolint:bodyclose // the goroutine closes it
		if err != nil {
			return nil, fmt.Errorf("start a download: %w", err)
		}
		running.Go(func() {
			defer func() { _ = answer.Body.Close() }()
			_, err := io.Copy(io.Discard, answer.Body) // fails on fewer bytes than Content-Length
			all[k] = download{answer.Header.Get("Server"), time.Now(), err}
		})
	}
	return func() []download {
		running.Wait()
		return all
	}, nil
}
