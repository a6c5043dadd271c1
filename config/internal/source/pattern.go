package source

import "strings"

func Join(dir, name string) string {
	if dir == "." {
		return name
	}
	return dir + "/" + name
}

// maxBranches limits the expansion of patterns such as {a,b}{c,d}, which grows exponentially.
const maxBranches = 256

// ExpandBraces splits a{b,c}d into abd and acd, nested and repeated, in written order.
// Unbalanced braces stay as text.
func ExpandBraces(pattern string) []string {
	var out []string
	expandInto("", pattern, &out)
	return out
}

// expandInto appends done+each expansion of pattern; done has no braces left to expand.
func expandInto(done, pattern string, out *[]string) {
	if len(*out) >= maxBranches {
		return
	}
	open := strings.IndexByte(pattern, '{')
	branches, end := []string(nil), -1
	if open >= 0 {
		branches, end = alternatives(pattern, open)
	}
	if end < 0 {
		*out = append(*out, done+pattern)
		return
	}
	for _, b := range branches {
		expandInto(done+pattern[:open], b+pattern[end+1:], out)
	}
}

// alternatives returns the parts between the brace at open and its partner at end.
func alternatives(pattern string, open int) (branches []string, end int) {
	depth, start := 0, open+1
	for i := open; i < len(pattern); i++ {
		switch pattern[i] {
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return append(branches, pattern[start:i]), i
			}
		case ',':
			if depth == 1 {
				branches = append(branches, pattern[start:i])
				start = i + 1
			}
		}
	}
	return nil, -1
}
