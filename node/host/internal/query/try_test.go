package query

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/judge"
)

func TestTry(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hangs" {
			<-r.Context().Done()
		}
		_, _ = w.Write([]byte("role: replica"))
	}))
	defer web.Close()
	get := func(url string) string {
		return fmt.Sprintf("HTTP_GET {\nconnect_port %d\nurl {\n%s\n}\n}\ntimeout 60",
			netip.MustParseAddrPort(web.Listener.Addr().String()).Port(), url)
	}
	dir := t.TempDir()
	policy, touched := filepath.Join(dir, "policy"), filepath.Join(dir, "touched")
	if err := os.WriteFile(policy, []byte(scriptpolicy.Default), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, block, want string }{
		{"a check that passes", get("path /\nregex replica"), "good"},
		{"a check that fails", get("path /\nregex primary"), "bad"},
		{"a check that outlasts the query", get("path /hangs"), ""},
		{"a command that the policy forbids", `script "/usr/bin/touch ` + touched + `"`, "bad"},
	} {
		cfg, found := config.Parse("f", config.Files{"f": "vrrp_script s {\nprimary\n" + c.block + "\n}\n"},
			config.Options{})
		if found.HasErrors() {
			t.Fatal(found)
		}
		q, err := judge.Question(judge.Errands{Global: cfg.Global, Try: cfg.Scripts})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := NewServer(t.Context(), slog.Default(), nil, "vrrp", nil).aboutHost(q); err == nil {
			t.Errorf("%s: a director without a policy ran it", c.name)
		}
		answer, err := NewServer(t.Context(), slog.Default(), nil, "vrrp", scriptpolicy.New(policy)).aboutHost(q)
		results, _ := answer.([]node.TrackerStatus)
		got := ""
		for _, r := range results {
			got += r.Health
		}
		if err != nil || got != c.want {
			t.Errorf("%s: %+v, %v; want %q", c.name, results, err, c.want)
		}
	}
	if _, err := os.Stat(touched); err == nil {
		t.Error("the forbidden command ran")
	}
}
