package config

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const foreignCode = "not-a-configuration"

func TestForeignFilesAreRefused(t *testing.T) {
	const conf = "global_defs {\n router_id a\n}\nvrrp_instance A {\n interface eth0\n}\n"
	var archive, packed bytes.Buffer
	w := tar.NewWriter(&archive)
	w.WriteHeader(&tar.Header{Name: "keepalived.conf", Size: int64(len(conf))})
	w.Write([]byte(conf))
	w.Close()
	z := gzip.NewWriter(&packed)
	z.Write(archive.Bytes())
	z.Close()
	noise := make([]byte, 100_000)
	rand.NewChaCha8([32]byte{}).Read(noise)
	for _, c := range []struct{ text, kind string }{
		{many(500, "Dec 30 10:00:00 d1 Keepalived_vrrp[%d%d%d]: (VI_1) Entering MASTER STATE\n"), "a log"},
		{many(3, "2026-12-30T10:00:00.%d%d%d+00:00 d1 clusterd: state changed\n"), "a log"},
		{many(500, "10.%d.%d.%d - - [30/Dec/2026:10:00:00 +0000] \"GET / HTTP/1.1\" 200 5\n"), "a log"},
		{many(500, "[    1.000000] eth%d%d%d: link up\n"), "a log"},
		{many(500, `{"level":"info","n":%d%d%d}`+"\n"), "JSON"},
		{"[\n  {\n    \"keyword\": \"vrrp_instance\"\n  }\n]\n", "JSON"},
		{"<?xml version=\"1.0\"?>\n<a/>\n", "XML"},
		{many(500, "web%d,%d,%d,up\n"), "other text"},
		{"user www-data;\nworker_processes auto;\ninclude /etc/nginx/modules-enabled/*.conf;\nevents {\n" +
			"\tworker_connections 768;\n}\nhttp {\n\tsendfile on;\n\tinclude mime.types;\n}\n", "another program"},
		{"include a.conf;\nserver {\n  listen 80;\n}\n", "another program"},
		{"global\n  log /dev/log local0\n  user haproxy\n  group haproxy\ndefaults\n  mode http\n" +
			"  timeout connect 5s\nfrontend www\n  bind *:80\nbackend web\n  balance roundrobin\n" +
			"  server a 10.0.0.1:80 check\n", "another program"},
		{"network:\n  version: 2\n  ethernets:\n    eth0:\n      dhcp4: true\n", "another program"},
		{"[Service]\nExecStart=/usr/sbin/keepalived -n\n", "another program"},
		{"<VirtualHost *:80>\n  ServerName a\n</VirtualHost>\n", "another program"},
		{"Port 22\nPermitRootLogin no\n", "another program"},
		{"#!/bin/sh\nexit 0\n", "a script"},
		{archive.String(), "archive"},
		{packed.String(), "archive"},
		{string(noise), "binary"},
		{strings.Repeat("\x00", 5000), "binary"},
	} {
		files := Files{"k": c.text}
		_, parsed := Parse("k", files, Options{})
		_, lenient := ParseAsKeepalived("k", files, Options{})
		laid, formatted := FormatFile("k", c.text)
		text, merged := Merge("all", []string{"d1"}, map[string]string{"d1": "k"}, func(string) Source { return files })
		for _, ds := range []Diagnostics{parsed, lenient, formatted, merged} {
			if len(ds) != 1 || ds[0].Code != foreignCode || !strings.Contains(ds[0].Message, c.kind) || laid+text != "" {
				t.Errorf("%.50q: want one error about %s, got %.300s", c.text, c.kind, ds.Text(nil))
			}
		}
	}
}

func TestConfigurationsAreNotForeign(t *testing.T) {
	log := many(500, "Dec 30 10:00:00 d1 Keepalived[%d%d%d]: started\n")
	texts := []string{"", "# only a comment from 10:00:00\n", "}\n",
		many(500, "10.%d.%d.%d/32 dev eth0 label eth0:1\n"),
		many(500, "2001:db8:10:20:30:%d:%d:%d\n"),
		many(500, "fd00::10:20:30:%d%d%d/64\n"),
		many(500, "10.%d.%d.%d-254 80\n"),
		many(500, "ops+%d%d%d@example.com\n"),
		many(500, "\"chk %d%d%d\" weight 5\n"),
		many(500, "future_keyword_%d%d%d on\n"),
		many(500, "real_server 10.%d.%d.%d 80 {\n weight 1\n TCP_CHECK {\n }\n}\n"),
		many(500, "real_server 10.%d.%d.%d 80 {\n weight 1;\n}\n"),
		many(500, "10.%d.%d.%d;\n"),
		many(500, "chk%d%d%d weight -5\n"),
		many(500, "blackhole 10.%d.%d.%d/32\n"),
		many(500, "default via 10.%d.%d.%d\n"),
		many(500, "fwmark %d%d%d table 5\n"),
		many(500, "neighbor 10.%d.%d.%d {\n}\n"),
		many(500, "${SERVER_%d%d%d}\n"),
		many(500, "@d1 from 10.%d.%d.%d table 5\n"),
		many(500, "// changed at 10:00:00 by u%d%d%d\n") + "weight 5\nvirtual_server 10.0.0.1 80 {\n}\n",
		log + "vrrp_instance A {\n}\n", log + "include conf.d/*\n", log + "@d1 net_namespace a\n",
		"global_defs {\n}\n" + strings.Repeat("\x00", 4000),
	}
	examples, _ := filepath.Glob("../examples/*.conf")
	probes, _ := filepath.Glob("testdata/probes/*.conf")
	if len(examples) == 0 || len(probes) == 0 {
		t.Fatal("no sample files")
	}
	for _, path := range append(examples, probes...) {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts = slices.AppendSeq(append(texts, string(data)), strings.Lines(string(data))) // any line may be included
	}
	foreign := func(d Diagnostic) bool { return d.Code == foreignCode }
	for _, text := range texts {
		if ds := Lint("k", Files{"k": text}, Options{}); slices.ContainsFunc(ds, foreign) {
			t.Errorf("%.80q: %s", text, ds.Text(nil))
		}
	}
	stray := Files{"k": "include conf.d/*\nglobal_defs {\n router_id a\n}\n",
		"conf.d/notes": "Dec 30 10:00:00 restarted\n"}
	if _, ds := ParseAsKeepalived("k", stray, Options{}); ds.HasErrors() {
		t.Errorf("keepalived starts with a stray file among its includes, but: %s", ds.Text(nil))
	}
}

// The hint names @ prefixes only where one can be the cause.
func TestHintForFileWithoutInstances(t *testing.T) {
	const routes = "static_routes {\n 10.1.0.0/16 via 10.0.0.1 dev eth0\n}\n"
	files := Files{"d1": routes, "d2": routes + "static_ipaddress {\n 10.0.0.2/24 dev eth0\n}\n"}
	for _, nodes := range [][]string{{"d1"}, {"d1", "d2"}} {
		_, ds := Merge("all", nodes, map[string]string{"d1": "d1", "d2": "d2"}, func(string) Source { return files })
		if text := ds.Text(nil); !strings.Contains(text, "are not enough") || strings.Contains(text, "@ prefixes") {
			t.Errorf("%v: %s", nodes, text)
		}
	}
	_, ds := Render("k", Files{"k": "@d9 virtual_server 10.0.0.1 80 { }\n"}, []string{"d1"})
	if text := ds.Text(nil); !strings.Contains(text, "@ prefixes") {
		t.Errorf("a service for another director: %s", text)
	}
}
