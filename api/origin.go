package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"quorate/cluster"
	"quorate/config"
)

// origin is the generation that a file was made from, as the comment says that clusterctl get adds.
type origin struct {
	Number int64
	Hash   string // the first digits of its hash, as clusterctl history shows them, or of its publicHash
}

// Matches reports whether g is the generation that the comment names, and not another cluster's with that number.
func (o origin) Matches(g cluster.Generation) bool {
	return strings.HasPrefix(g.Hash, o.Hash) || strings.HasPrefix(publicHash(g), o.Hash)
}

// publicHash identifies a generation for users who do not get its hash, with which they could test guessed passwords.
func publicHash(g cluster.Generation) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(g.ID))) }

// Vault returns g as the source of masked secrets. A local configuration has a time, but no ID.
func (g Generation) Vault() config.Vault {
	v := config.Vault{Name: "local", ID: fmt.Sprint(g.ID, g.Time.UnixNano()), Main: g.Main, Files: g.Files}
	if g.ID != "" {
		v.Name = strconv.FormatInt(g.Number, 10)
	}
	return v
}

// Vaults fetches the configurations that the masks of files name, and leaves out those that it cannot get.
func (c *Client) Vaults(ctx context.Context, files config.Files) (stored []config.Vault) {
	for _, name := range config.TaggedGenerations(files) {
		if g, err := get[Generation](ctx, c, "/api/v1/generations/"+name); err == nil {
			stored = append(stored, g.Vault())
		}
	}
	return stored
}

const originHash = 10

const originWords = "# made from generation "

// originLine also matches what WithoutOrigin leaves of the comment.
var originLine = regexp.MustCompile(`(?m)^[ \t]*# made from generation ([0-9]{1,18})(?: \(([0-9a-f]{10})\).*|\r?)$\n?`)

// cutAtOrigin splits text before the first line that may match originLine. That is usually the last
// line, and the pattern is slow on megabytes.
func cutAtOrigin(text string) (before, rest string) {
	i := strings.Index(text, originWords)
	if i < 0 {
		return text, ""
	}
	i = strings.LastIndexByte(text[:i], '\n') + 1
	return text[:i], text[i:]
}

// WithOrigin returns the main file of g with a comment by which a later push knows what the file
// was made from. It takes the place of all older ones. A new one is the last line, so that the
// numbers of the others stay those that logs and findings name.
func WithOrigin(g cluster.Generation) string {
	text := g.Files[g.Main]
	line := fmt.Sprintf("# made from generation %d (%.*s); clusterctl push reads this line\n", g.Number,
		originHash, cmp.Or(g.Hash, publicHash(g)))
	if at := originLine.FindStringIndex(text); at != nil {
		return text[:at[0]] + line + originLine.ReplaceAllLiteralString(text[at[1]:], "")
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text + line
}

// WithoutOrigin takes the hashes out of such comments.
func WithoutOrigin(files map[string]string) map[string]string {
	out := make(map[string]string, len(files))
	for name, text := range files {
		out[name] = originLine.ReplaceAllString(text, "# made from generation $1\n")
	}
	return out
}

// OriginOf reads the comment of WithOrigin. Of several, in a file put together from others, the
// oldest counts.
func OriginOf(text string) (o origin, ok bool) {
	_, text = cutAtOrigin(text)
	for _, m := range originLine.FindAllStringSubmatch(text, -1) {
		if n, err := strconv.ParseInt(m[1], 10, 64); err == nil && n > 0 && m[2] != "" && (!ok || n < o.Number) {
			o, ok = origin{Number: n, Hash: m[2]}, true
		}
	}
	return o, ok
}

// SameContent compares configurations without the comment of WithOrigin. The name of a single file
// does not count, so that what get has printed can be pushed from anywhere.
func SameContent(a, b cluster.Generation) bool {
	plain := func(g cluster.Generation) string {
		before, rest := cutAtOrigin(g.Files[g.Main])
		return strings.TrimRight(before+originLine.ReplaceAllLiteralString(rest, ""), "\r\n")
	}
	if len(a.Files) != len(b.Files) || plain(a) != plain(b) {
		return false
	}
	if len(a.Files) == 1 {
		return true
	}
	x, y := maps.Clone(a.Files), maps.Clone(b.Files)
	x[a.Main], y[b.Main] = "", ""
	return a.Main == b.Main && maps.Equal(x, y)
}
