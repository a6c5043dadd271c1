package syntax

import "strings"

// certainUses returns a lower bound of the substitutions that reading body takes. Variables that double
// each other are thus refused before their lines fill the memory.
func (r *reader) certainUses(body []Line) int {
	uses, _ := forecast{r.vars, map[*variable]int{}}.uses(body, 1)
	return uses
}

type forecast struct {
	vars  map[string]*variable
	known map[*variable]int // exact counts
}

// uses counts up to the first line that may redefine a variable. exact is false if it stops before the end.
func (f forecast) uses(body []Line, depth int) (n int, exact bool) {
	for _, l := range body {
		if !strings.ContainsAny(l.Text, "$~") && !strings.Contains(l.Text, "include") {
			continue
		}
		name, isUse := strings.CutPrefix(l.Text, "$")
		v := f.vars[strings.TrimSuffix(strings.TrimPrefix(name, "{"), "}")]
		wellFormed := isUse && strings.HasPrefix(name, "{") == strings.HasSuffix(name, "}")
		usesBody := wellFormed && v != nil && v.body != nil
		atLimit := depth == maxVariableDepth || n > maxSubstitutions
		if !usesBody || atLimit {
			return n, false
		}
		inner, known := f.known[v]
		if !known {
			if inner, exact = f.uses(v.body, depth+1); !exact {
				return n + 1 + inner, false
			}
			f.known[v] = inner
		}
		n += 1 + inner
	}
	return n, true
}
