package hostconf

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node/host/conffile"
)

// mergedName stands for a merged text in a diagnostic, so that its line is not taken for a line of the host's file.
const mergedName = "merged-configuration"

// Locate makes diagnostics about a merged configuration refer to the host's own files, where exactly one line there
// has the same words. It returns the files that the result refers to.
func (f File) Locate(found config.Diagnostics, merged config.Files) (config.Diagnostics, config.Files) {
	if len(found) == 0 || merged[Main] == "" {
		return found, merged
	}
	files, places := maps.Clone(merged), map[string][]config.Pos{}
	files[mergedName] = merged[Main]
	for path := range f.Stamp.Files {
		text, _ := conffile.Source{}.ReadFile(f.root + path) // without it, the diagnostics stay with the merged text
		files[path] = string(text)
		for k, line := range strings.Split(files[path], "\n") {
			if words, at := statement(line); words != "" {
				places[words] = append(places[words], config.At(path, k+1, at))
			}
		}
	}
	lines := strings.Split(merged[Main], "\n")
	found = slices.Clone(found)
	for k := range found {
		d := &found[k]
		if d.File.String() != Main || d.Line < 1 || int(d.Line) > len(lines) {
			continue
		}
		line := lines[d.Line-1]
		if d.Message = NameMerged(d.Message); d.Code == config.LeftOut {
			line = strings.Replace(leftOutLine(line), "#", " ", 1)
			d.Message, d.Hint = notCommentedOut.Replace(d.Message), notCommentedOut.Replace(d.Hint)
		}
		words, at := statement(line)
		if d.File = config.NameOf(mergedName); len(places[words]) == 1 {
			shift := max(d.Column-1-int32(at), 0) //nolint:gosec // a file has at most 64 MiB
			d.Pos = places[words][0]
			d.Column += shift + 1
		}
	}
	return found, files
}

// NameMerged corrects the name of the merged text where a message refers to one of its lines.
func NameMerged(message string) string {
	return mergedLine.ReplaceAllString(message, "${1}"+mergedName+"${2}")
}

var mergedLine = regexp.MustCompile(`(^|[^/])` + regexp.QuoteMeta(Main) + `(:\d)`)

// notCommentedOut adapts the words of an import to the host's file, which is never changed.
var notCommentedOut = strings.NewReplacer(", so it was commented out", "", " and uncomment it", " it",
	" and uncomment the line", "")

// leftOutLine returns a line of the form "# WORDS    (REASON)" without the reason.
func leftOutLine(line string) string {
	indent := len(line) - len(strings.TrimLeft(line, " \t"))
	words, _, _ := strings.Cut(line[indent:], "    (")
	return line[:indent] + words
}

// statement returns the words of a line without its conditions and its comment, and the offset of the first one.
func statement(line string) (words string, offset int) {
	fields := strings.Fields(line)
	for len(fields) > 0 && fields[0][0] == '@' {
		offset += strings.Index(line[offset:], fields[0]) + len(fields[0])
		fields = fields[1:]
	}
	if at := slices.IndexFunc(fields, func(w string) bool { return w[0] == '#' || w[0] == '!' }); at >= 0 {
		fields = fields[:at]
	}
	if len(fields) == 0 {
		return "", 0
	}
	return strings.Join(fields, " "), offset + strings.Index(line[offset:], fields[0])
}
