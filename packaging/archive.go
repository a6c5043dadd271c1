package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
)

// tar writes what the packages have, to be unpacked at the root of a host that takes neither.
func (r *release) tar(arch string, tree []file) error {
	var content bytes.Buffer
	if err := writeTar(&content, tree, r.date); err != nil {
		return err
	}
	return os.WriteFile(r.name(arch, ".tar.gz"), packed(content.Bytes(), gzip.DefaultCompression), 0o644)
}

// packed compresses without a name or a time. This gzip is several times faster than that of the
// standard library.
func packed(content []byte, level int) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, level)
	w.ModTime = time.Unix(0, 0)
	_, _ = w.Write(content) // memory does not fail
	_ = w.Close()
	return b.Bytes()
}

// writeTar writes files, each behind its directories, all of them root's.
func writeTar(to io.Writer, tree []file, date time.Time) error {
	w := tar.NewWriter(to)
	made := map[string]bool{".": true}
	var mkdir func(dir string) error
	mkdir = func(dir string) error {
		if made[dir] {
			return nil
		}
		made[dir] = true
		if err := mkdir(path.Dir(dir)); err != nil {
			return err
		}
		return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: dir + "/", Mode: 0o755, ModTime: date})
	}
	for _, f := range tree {
		name := strings.TrimPrefix(f.dst, "/")
		if err := mkdir(path.Dir(name)); err != nil {
			return err
		}
		if f.src == "" {
			made[name] = true
			if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: int64(f.mode),
				ModTime: date}); err != nil {
				return err
			}
			continue
		}
		text, err := os.ReadFile(f.src)
		if err != nil {
			return err
		}
		h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: int64(f.mode), Size: int64(len(text)),
			ModTime: date}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if _, err := w.Write(text); err != nil {
			return err
		}
	}
	return w.Close()
}

// blob is a part of an OCI image, as others refer to it.
type blob struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Platform    map[string]string `json:"platform,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

// image writes an OCI archive: the programs and nothing else. No daemon has to run for that.
func (r *release) image(arch string, tree []file) (err error) {
	stage, err := os.MkdirTemp("", "quorate-image-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(stage)) }()
	var archive []file
	add := func(name string, text []byte) error {
		src := filepath.Join(stage, strings.ReplaceAll(name, "/", "-"))
		archive = append(archive, file{src: src, dst: name, mode: 0o644})
		return os.WriteFile(src, text, 0o644)
	}
	kind := func(name string) string { return "application/vnd.oci.image." + name }
	addBlob := func(mediaType string, text []byte) (blob, error) {
		sum := fmt.Sprintf("%x", sha256.Sum256(text))
		return blob{MediaType: kind(mediaType), Digest: "sha256:" + sum, Size: len(text)},
			add("blobs/sha256/"+sum, text)
	}
	addJSON := func(mediaType string, v any) (blob, error) {
		text, err := json.Marshal(v)
		if err != nil {
			return blob{}, err
		}
		return addBlob(mediaType, text)
	}

	content, err := r.imageFiles(stage, tree)
	if err != nil {
		return err
	}
	layer, err := addBlob("layer.v1.tar+gzip", packed(content, gzip.DefaultCompression))
	if err != nil {
		return err
	}
	date := r.date.Format(time.RFC3339)
	config, err := addJSON("config.v1+json", map[string]any{
		"architecture": arch, "os": "linux", "created": date,
		"config": map[string]any{
			"Entrypoint": []string{"/usr/sbin/clusterd", "--dont-fork"},
			"Env":        []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"},
			"Volumes":    map[string]any{"/var/lib/quorate": map[string]any{}},
			"Labels": map[string]string{"org.opencontainers.image.title": "quorate",
				"org.opencontainers.image.version":     r.version,
				"org.opencontainers.image.licenses":    "Apache-2.0",
				"org.opencontainers.image.description": summary},
		},
		"rootfs": map[string]any{"type": "layers",
			"diff_ids": []string{fmt.Sprintf("sha256:%x", sha256.Sum256(content))}},
		"history": []map[string]string{{"created": date, "created_by": "make release"}},
	})
	if err != nil {
		return err
	}
	manifest, err := addJSON("manifest.v1+json",
		map[string]any{"schemaVersion": 2, "mediaType": kind("manifest.v1+json"),
			"config": config, "layers": []blob{layer}})
	if err != nil {
		return err
	}
	manifest.Platform = map[string]string{"os": "linux", "architecture": arch}
	// Registries take no + in a tag.
	tag := strings.ReplaceAll(r.version, "+", "-")
	manifest.Annotations = map[string]string{"org.opencontainers.image.ref.name": "quorate:" + tag}
	index, err := json.Marshal(map[string]any{"schemaVersion": 2, "mediaType": kind("index.v1+json"),
		"manifests": []blob{manifest}})
	if err == nil {
		err = errors.Join(add("index.json", index),
			add("oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`)))
	}
	if err != nil {
		return err
	}
	f, err := os.Create(r.name(arch, ".oci.tar"))
	if err != nil {
		return err
	}
	return errors.Join(writeTar(f, archive, r.date), f.Close())
}

// imageFiles is the image's file system, as a tar.
func (r *release) imageFiles(stage string, tree []file) ([]byte, error) {
	inside := slices.DeleteFunc(slices.Clone(tree), func(f file) bool {
		return !f.program && path.Base(f.dst) != "copyright"
	})
	for name, text := range map[string]string{
		"group":  "root:x:0:\nquorate:x:999:\n",
		"passwd": "root:x:0:0:root:/:/bin/sh\nquorate:x:999:999::/:/bin/false\n",
	} {
		src := filepath.Join(stage, name)
		if err := os.WriteFile(src, []byte(text), 0o644); err != nil {
			return nil, err
		}
		inside = append(inside, file{src: src, dst: "/etc/" + name, mode: 0o644})
	}
	inside = append(inside, file{dst: "/tmp", mode: 0o1777}) // for push --plan and the demo
	slices.SortFunc(inside, func(a, b file) int { return strings.Compare(a.dst, b.dst) })
	var content bytes.Buffer
	err := writeTar(&content, inside, r.date)
	return content.Bytes(), err
}
