package hostconf

import (
	"regexp"
	"slices"
	"strings"
)

// ignoredPaths are the keywords that quorate ignores, so that no script policy covers them, and whose value is a path
// that keepalived reads, writes or deletes as root.
var ignoredPaths = []string{"config_save_dir", "iproute_etc_dir", "iproute_usr_dir", "json_dump_file",
	"reload_check_config", "reload_file", "reload_time_file", "stats_dump_file", "tmp_config_directory"}

// ForeignPath is a line with such a keyword that a push has added. It must not get into the host's file.
type ForeignPath struct {
	Line    int
	Keyword string
}

// WithoutForeignPaths returns a text without the lines of ignoredPaths that the host's own text lacks. Both are a
// File.Text or a result of config.ForKeepalived, which have no includes or variables.
func WithoutForeignPaths(text, own string) (rest string, foreign []ForeignPath) {
	words := func(line string) string { return strings.Join(strings.Fields(line), " ") }
	had := map[string]bool{}
	for line := range strings.Lines(own) {
		had[words(line)] = true
	}
	statement := regexp.MustCompile(`^(?:[^#]*[{}])?\s*"?(` + strings.Join(ignoredPaths, "|") + `)\b`)
	var out strings.Builder
	for k, line := range slices.Collect(strings.Lines(text)) {
		if m := statement.FindStringSubmatch(line); m != nil && !had[words(line)] {
			foreign = append(foreign, ForeignPath{k + 1, m[1]})
		} else {
			out.WriteString(line)
		}
	}
	return out.String(), foreign
}
