package api_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"quorate/api"
	"quorate/api/health"
)

// This example reads the cluster's status and pushes a configuration.
func Example() {
	socket, stop := fakeDirector() // on a director, use api.DefaultSocket
	defer stop()
	client := api.NewClient(socket)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	status, err := health.Of(ctx, client)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println("the cluster is", status.Verdict)

	const conf = `virtual_server 192.0.2.1 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 192.0.2.11 80 {
    }
}
`
	push := api.PushRequest{
		ID:    rand.Text(), // reuse it in a retry, so that the push is committed only once
		Main:  "keepalived.conf",
		Files: map[string]string{"keepalived.conf": conf},
	}
	done, err := client.Push(ctx, push, func(e api.PushEvent) { fmt.Println("step:", e.Step) })
	if err != nil {
		log.Panic(err)
	}
	fmt.Println("generation", done.Generation, "is", done.Result)

	// Progress reports are optional.
	if _, err := client.Push(ctx, push, nil); err != nil {
		log.Panic(err)
	}

	// Errors have a code that programs can test.
	_, err = client.Generation(ctx, 99)
	fmt.Println("error code:", api.AsError(err).Code)

	// Output:
	// the cluster is HEALTHY
	// step: commit
	// generation 2 is active
	// error code: not_found
}

// fakeDirector serves fixed responses on a Unix socket, so that the example runs without clusterd.
func fakeDirector() (socket string, stop func()) {
	mux := http.NewServeMux()
	reply := func(route string, status int, values ...any) {
		mux.HandleFunc(route, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			for _, v := range values {
				_ = json.NewEncoder(w).Encode(v)
			}
		})
	}
	reply("GET /api/v1/status", http.StatusOK, health.Status{Verdict: health.Healthy})
	reply("POST /api/v1/push", http.StatusOK, api.PushEvent{Step: "commit", OK: true},
		api.PushEvent{Step: "done", OK: true, Generation: 2, Result: "active"})
	reply("/", http.StatusNotFound, api.Errorf(api.CodeNotFound, "not found"))

	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Panic(err)
	}
	socket = filepath.Join(dir, "ctl.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		log.Panic(err)
	}
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(listener) }()
	return socket, func() {
		_ = server.Close()
		_ = os.RemoveAll(dir)
	}
}
