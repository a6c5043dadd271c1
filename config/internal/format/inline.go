package format

import (
	"path"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// Inline returns the main file with its includes in place. ok is false if an include depends on a
// director or a variable.
func Inline(main string, files source.Files) (text string, ok bool) {
	var b strings.Builder
	ok = inline(&b, main, files, 0)
	return b.String(), ok
}

const inlineDepth = 16 // a push rejects include cycles

func inline(b *strings.Builder, file string, files source.Files, depth int) (ok bool) {
	for line := range strings.Lines(files[file]) {
		code := strings.TrimSpace(line)
		kw := lex.FirstWord(code)
		if !syntax.IsInclude(kw) {
			if strings.IndexByte("@~$", (code + " ")[0]) >= 0 && strings.Contains(code, " include") {
				return false
			}
			b.WriteString(line)
			continue
		}
		pattern, _, _ := strings.Cut(code[len(kw):], "#")
		pattern, _, _ = strings.Cut(pattern, "!")
		pattern = strings.Trim(strings.TrimSpace(pattern), `"`)
		if strings.Contains(pattern, "$") || depth == inlineDepth {
			return false
		}
		if !path.IsAbs(pattern) {
			pattern = source.Join(path.Dir(file), pattern)
		}
		b.WriteString("# " + strings.TrimRight(code, "\n") + "\n")
		for _, branch := range source.ExpandBraces(pattern) {
			names, err := files.Glob(branch)
			if err != nil {
				return false
			}
			for _, name := range names {
				b.WriteString("# ---- " + name + "\n")
				if !inline(b, name, files, depth+1) {
					return false
				}
				if !strings.HasSuffix(files[name], "\n") {
					b.WriteString("\n")
				}
				b.WriteString("# ---- end of " + name + "\n")
			}
		}
	}
	return true
}
