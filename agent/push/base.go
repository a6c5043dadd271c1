package push

import (
	"cmp"
	"fmt"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/config"
)

// sourceHistory is how many generations are searched for the one that the same file was pushed as
// before.
const sourceHistory = 50

// unchanged says whether the active generation has the same content and is made for the same
// members.
func (p *push) unchanged() bool {
	ptr := p.pointer()
	if ptr.Number == 0 || p.lost || !p.covers() {
		return false
	}
	if ptr.Hash == p.hash {
		return true
	}
	g, err := p.generation(ptr.Number)
	return err == nil && api.SameContent(g, p.gen)
}

// generation reads one from this member's copy of the store, once.
func (p *push) generation(n int64) (cluster.Generation, error) {
	if g, ok := p.known[n]; ok {
		return g, nil
	}
	g, err := cluster.LocalGenerations(p.st).With(p.cache).Read(n)
	if err == nil {
		p.known[n] = g
	}
	return g, err
}

// checkBase refuses a push that was made without knowledge of the active generation: it would undo
// what others have pushed. Whoever names the active generation (IfRev) has seen it. A file that has
// the same content, or the others' changes, undoes nothing.
func (p *push) checkBase() error {
	active := p.baseNumber()
	switch {
	case p.lost, p.req.IfRev != nil && *p.req.IfRev == active:
		return nil
	case p.req.IfRev != nil:
		return p.late("the push expects generation %d, but generation %d is active", *p.req.IfRev, active)
	case p.unchanged():
		return nil
	}
	n, how, foreign := p.knows()
	if n < 0 {
		n, how, foreign = p.resembles()
	}
	if foreign && !p.hasChangesSince(p.pastRollback(n)) {
		return p.late("this file "+how+", but the cluster is now at generation %d", n, active)
	}
	if b := p.req.Base; b != nil && *b != active && !p.hasChangesSince(*b) {
		p.refusals.add(p.file(), *b)
		return p.late("generation %d became active while your push was in progress", active)
	}
	return nil
}

// pastRollback returns the generation that automatically rolled back generation n, or else n. That rollback
// has nothing that a file based on n could lack.
func (p *push) pastRollback(n int64) int64 {
	if g, err := cluster.LocalGenerations(p.st).Head(n + 1); err == nil && g.Number <= p.baseNumber() {
		if tried, ok := rollout.TakenBack(g.ID); ok && tried == n {
			return g.Number
		}
	}
	return n
}

// file is what a refused push is known by when it comes again: its path, or the content if it has
// none.
func (p *push) file() string { return cmp.Or(p.req.Path, p.hash) }

// knows finds the newest generation that the file is known to contain, how that is known, and
// whether others have pushed since. Three things tell: the line that clusterctl get adds, an
// earlier refusal, and the last push of the same file, or of one with the same content. Only with
// the last one alone do other files of the same person on the same director count as known; root is
// nobody's name. After a rollback to what the file was pushed as or came after, it lacks nothing.
func (p *push) knows() (n int64, how string, foreign bool) {
	active, all := p.pointer(), cluster.LocalGenerations(p.st)
	same := func(i int64) bool {
		g, err := p.generation(i)
		return err == nil && api.SameContent(g, p.gen)
	}
	n = -1
	if o, ok := api.OriginOf(p.req.Files[p.req.Main]); ok && o.Number <= active.Number {
		// Another cluster's generation of that number has another hash, and says nothing here.
		if g, err := all.Head(o.Number); err == nil && o.Matches(g) {
			n, how = o.Number, "was made from generation %d"
		}
	}
	if r, ok := p.refusals.find(p.file()); ok && r > n {
		n, how = r, "is still based on generation %d"
	}
	exact, found, pushed := n >= 0, false, false
	for i := active.Number; i > 0 && i > active.Number-sourceHistory; i-- {
		g, err := all.Head(i)
		if err != nil {
			return n, how, exact // without a line or a refusal nobody can say
		}
		switch {
		case found || p.req.Path == "":
		case sourceOf(g) == sourceOf(p.gen):
			n, how, pushed = i, "was last pushed as generation %d", true
		case same(i):
			n, how, pushed = i, "is identical to generation %d", true
		}
		found = found || i == n
		switch {
		case !found:
			foreign = foreign || exact || p.foreign(g)
		case !foreign || pushed && g.Hash == active.Hash:
			return n, how, false
		}
	}
	return n, how, foreign && n >= 0
}

// foreign reports whether the pusher's file may lack the changes of g. An edit was made on a director,
// so not even its author has it in a file.
func (p *push) foreign(g cluster.Generation) bool {
	return personOf(g) != personOf(p.gen) || nameless(g.Author) || isEdit(g)
}

// sourceOf is where a file was pushed from: a path on a director, or on the machine of a user, for
// whom it does not matter which director answered.
func sourceOf(g cluster.Generation) string {
	user, remote := rules.ParseAuthor(g.Author).Caller()
	if _, path, ok := strings.Cut(g.Source, ":"); ok && remote {
		return user + ":" + path
	}
	return g.Source
}

// personOf is who has pushed.
func personOf(g cluster.Generation) string {
	if user, remote := rules.ParseAuthor(g.Author).Caller(); remote {
		return user
	}
	return g.Author
}

// copies is with how many generations a file is compared that nobody knows.
const copies = 10

// resembles is knows for a file that was never pushed: a copy of an older one, with changes, has
// more lines in common with that than with the active one.
func (p *push) resembles() (n int64, how string, foreign bool) {
	mine, best, others := linesOf(p.gen), 0, false
	for i := p.baseNumber(); i > 0 && i > p.baseNumber()-copies; i-- {
		g, err := p.generation(i)
		if err != nil {
			break
		}
		far := 0
		theirs := linesOf(g)
		for l, k := range mine {
			far += max(k-theirs[l], 0)
		}
		for l, k := range theirs {
			far += max(k-mine[l], 0)
		}
		if n == 0 || far < best {
			n, best, foreign = i, far, others
		}
		others = others || p.foreign(g)
	}
	return n, "looks like an edited copy of generation %d", foreign
}

// linesOf counts the lines of a configuration that say something.
func linesOf(g cluster.Generation) map[string]int {
	count := map[string]int{}
	for _, text := range g.Files {
		for l := range strings.Lines(text) {
			if l = strings.Join(strings.Fields(l), " "); l != "" {
				count[l]++
			}
		}
	}
	return count
}

// nameless says whether several people may push as this author: root, who did not come by sudo or
// su.
func nameless(author string) bool {
	a := rules.ParseAuthor(author)
	caller, _ := a.Caller()
	return caller == "root" && a.Claimed == ""
}

// hasChangesSince says whether the file has every statement that came between generation n and the
// active one, and none that went, as each director reads them. If only comments or the order of
// statements changed, it cannot tell and says no.
func (p *push) hasChangesSince(n int64) bool {
	var was cluster.Generation // generation 0 is empty
	var err error
	if n > 0 {
		if was, err = p.generation(n); err != nil {
			return false
		}
	}
	is, err := p.generation(p.baseNumber())
	if err != nil {
		return false
	}
	if api.SameContent(was, is) {
		return true
	}
	changed := false
	for name := range p.configs {
		before, after, mine := statements(was, name), statements(is, name), statements(p.gen, name)
		for st, k := range after {
			if k > before[st] {
				changed = true
				if mine[st] < k {
					return false
				}
			}
		}
		for st, k := range before {
			if k > after[st] {
				changed = true
				if mine[st] > after[st] {
					return false
				}
			}
		}
	}
	return changed
}

// statements counts the statements that a director reads, each with the blocks that it stands in.
func statements(g cluster.Generation, director string) map[string]int {
	count := map[string]int{}
	if g.Main == "" {
		return count
	}
	list, _ := config.Statements(g.Main, config.Files(g.Files), config.Options{ConfigID: director},
		config.PrintOptions{ShowSecrets: true})
	var add func(in string, list []config.Statement)
	add = func(in string, list []config.Statement) {
		for _, st := range list {
			at := in + "\n" + st.Keyword + "\x00" + strings.Join(st.Values, "\x00") + "\x00" + st.Text
			count[at]++
			if st.Block != nil {
				add(at, *st.Block)
			}
		}
	}
	add("", list)
	return count
}

// late is the error of a push that somebody else's was faster than.
func (p *push) late(format string, args ...any) error {
	active := p.baseNumber()
	text := fmt.Sprintf(format, args...)
	if g, err := cluster.LocalGenerations(p.st).Head(active); err == nil {
		text += fmt.Sprintf(". The active generation was pushed by %s", g.Author)
		if g.Message != "" {
			text += fmt.Sprintf(" (%s)", g.Message)
		}
	}
	hint := fmt.Sprintf("nothing was changed. Your file may undo newer changes; to see them, run "+
		"clusterctl diff %s. Merge them into your file, then push with --if-rev %d",
		shellescape.Quote(cmp.Or(p.req.Path, "FILE")), active)
	for i := active - 1; i > 0 && i > active-sourceHistory; i-- {
		if g, err := p.generation(i); err == nil && api.SameContent(g, p.gen) {
			hint += fmt.Sprintf(". To discard the newer changes instead and return to generation %d, "+
				"which matches your file, run: clusterctl rollback --to %d", i, i)
			break
		}
	}
	return api.Errorf(api.CodeConflict, "%s", text).WithHint("%s", hint)
}
