package config

import (
	"cmp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// rule decodes one keyword. It has set for a statement, open for a block of keywords, or each (and
// optionally open) for a list block. Keywords without a rule go to decoder.generic.
type rule struct {
	block   string // as in keywords.tsv: "", "vrrp_instance", "virtual_server.real_server" …
	keyword string
	args    int // number of values; more are reported as surplus
	set     setter
	open    func(*decoder, *syntax.Stmt) bool // starts an object; false skips the contents
	close   func(*decoder, *syntax.Stmt)      // after the contents; may be nil
	each    setter                            // for each entry
	maybe   bool                              // only if keywords.tsv has the keyword in this block
	note    note                              // reported for every use
}

func (r *rule) isBlock() bool { return r.open != nil || r.each != nil }

type note struct {
	severity            Severity
	code, message, hint string
}

const anyWords = -1

// rules returns the rules of all supported keywords.
//
// To add a keyword of keepalived, add rows to keywords.tsv and values.tsv in internal/schema. It is
// then validated, documented and tested (TestEveryKeyword). To store it in a field, add a rule to
// the function for its block:
//
//	{block: I, keyword: "garp_master_delay", args: 1, set: duration(0, 0, garpMax, field)},
//
// Use a setter from decoder_value.go, or a function of the same type if the keyword has its own
// grammar. Apply a default that depends on another keyword when the block closes, or in
// finishInstance or finishRealServer if it depends on another block.
func rules() []rule {
	return slices.Concat(globalRules(), clusterRules(), bgpRules(), snmpRules(), scriptRules(), instanceRules(),
		hmacRules(), routerRules(), groupRules(), trackGroupRules(), garpGroupRules(), trackerRules(),
		staticRules(), virtualServerRules(), serviceRules(), realServerRules(), checkRules(), scriptCheckRules())
}

const (
	maxInt    = 1<<31 - 1
	maxUint32 = 1<<32 - 1
)

// decoder turns statements into a Config. The setters of the rules work on its open blocks.
type decoder struct {
	*diag.Sink
	schema     *schema.Schema
	rules      []rule // indexed by schema.Keyword.Rule
	id         string // the director's config ID
	src        Source
	modes      Modes           // nil if the source does not know permissions
	memo       *memoRun        // nil without Options.Memo
	noServices bool            // see Options.NoServices
	outline    bool            // see Options.Outline
	active     *activeServices // see mode.active

	cfg          *Config
	includeCheck syntax.IncludeCheck // set by include_check, read by the parser
	facts        facts
	uses         serviceFacts
	fresh        []*VirtualServer // those that did not come from the memo
	servers      []RealServer     // see fromSlab
	checks       []Check
	spareChecks  []*Check            // replaced by shared ones
	shared       map[checkKey]*Check // the latest of each key; nil without Options.ShareChecks
	used         bool                // the file has a statement
	skipped      bool                // a service was skipped; see Options.Outline

	// The open blocks.
	owner   string         // name of the top-level block
	tracked map[string]Pos // the entries of its track lists
	script  *Script
	inst    *Instance
	group   *SyncGroup
	garp    *GARPGroup
	vsg     *ServerGroup
	vs      *VirtualServer
	rs      *RealServer
	check   *Check
	host    *SMTPHost
	url     *URL
	renamed bool // the statement is an obsolete keyword that is decoded as its successor
}

// top decodes a top-level statement.
func (d *decoder) top(s *syntax.Stmt) {
	if d.Full() {
		return
	}
	d.owner, d.tracked, d.used = "", nil, true
	if s.IsBlock && len(s.Words) > 1 {
		d.owner = s.Words[1].Text
	}
	if s.Cacheable {
		d.memo.marks = d.Marks()
		d.Record()
	}
	d.statement(s)
}

func (d *decoder) walk(stmts []*syntax.Stmt) {
	for _, s := range stmts {
		if d.Full() {
			return
		}
		d.statement(s)
	}
}

func (d *decoder) statement(s *syntax.Stmt) {
	d.Statement = s
	if s.Def != nil && !s.Def.KnownTo227() && !d.NewerKeyword {
		d.NewerKeyword = true
		defer func() { d.NewerKeyword = false }()
	}
	if s.Def != nil && !d.renamed {
		d.checkPunctuation(s, 2)
	}
	switch k := s.Def; {
	case k != nil && len(s.Words) > 2 && s.Words[1].Text == "=":
		d.Reactf(reactionToEquals(k), s.Words[1].Pos, "bad-value", k.Name, "delete the =",
			"%s is followed by \"=\", and keepalived reads the \"=\" as the value", k.Name)
	case k == nil:
		if !d.obsolete(s) {
			d.unknown(s)
		}
	case k.Rule != schema.NoRule:
		d.apply(k, s)
	default:
		d.checkVersion(k, s.Pos)
		d.generic(s)
	}
}

func (d *decoder) apply(k *schema.Keyword, s *syntax.Stmt) {
	r, kw := &d.rules[k.Rule], k.Name
	if !d.checkBraces(s, r.isBlock()) {
		return
	}
	if n := r.note; n.code != "" {
		d.Add(Diagnostic{Severity: n.severity, Code: n.code, Pos: s.Pos, Keyword: kw, Message: n.message,
			Hint: n.hint})
	}
	d.checkVersion(k, s.Pos)
	d.reportFeature(k, s.Pos)
	if r.args != anyWords && len(s.Words) > r.args+1 {
		d.surplus(s, r.args+1)
	}
	switch {
	case r.set != nil:
		r.set(d, s)
	case r.each != nil:
		if r.open != nil && !r.open(d, s) {
			return
		}
		for _, item := range s.Children {
			if other := s.Scope.Lookup(item.Keyword()); other != nil && holdsAddresses(kw) {
				d.Skipf(item.Pos, "unknown-keyword", other.Name, "move it after the } of "+kw,
					"%s is a setting of %s and does not belong inside "+
						"the %s block", other.Name, cmp.Or(s.Path(), "the top level"), kw)
				continue
			}
			d.startEntry(item)
			r.each(d, item)
		}
	case r.open(d, s):
		d.walk(s.Children)
		if r.close != nil {
			r.close(d, s)
		}
	}
}

// checkBraces reports a missing block. It returns false if s cannot be decoded.
func (d *decoder) checkBraces(s *syntax.Stmt, wantBlock bool) bool {
	if wantBlock && !s.IsBlock {
		kw := s.Def.Name
		d.Errorf(s.Pos, "missing-brace", kw, "write "+kw+" ... { ... }", "%s is a block, but its { is missing", kw)
		return false
	}
	return true
}

// startEntry makes an entry of a list the current statement, and checks its form.
func (d *decoder) startEntry(item *syntax.Stmt) {
	d.Statement = item
	d.checkPunctuation(item, 0)
}

// holdsAddresses reports whether every entry of a list begins with an address.
func holdsAddresses(list string) bool {
	switch list {
	case "virtual_ipaddress", "virtual_ipaddress_excluded", "unicast_peer", "static_ipaddress":
		return true
	}
	return false
}

// surplus reports extra words, which keepalived ignores silently.
func (d *decoder) surplus(s *syntax.Stmt, from int) {
	w := s.Words[from]
	hint := "if the extra text is a setting, put it on its own line"
	if k := s.Scope.Lookup(w.Text); k != nil && k != s.Def {
		hint = w.Text + " is a separate keyword; put it on its own line"
	} else if w.Text == "=" || w.Text == ";" {
		hint = "delete it"
	} else if lex.IsForeignComment(w.Text) {
		hint = s.CommentHint(from)
	}
	if s.Keyword() == "vrrp_sync_group" {
		d.WarnSkipf(s.Pos, "surplus-words", s.Keyword(), "write only the group's name before the {",
			"keepalived skips a vrrp_sync_group whose name is followed by more words")
		return
	}
	if at := s.CaretPos(from); at != w.Pos {
		d.Warnf(at, "surplus-words", s.Keyword(), hint,
			"the extra words after the value of %s are ignored, as in keepalived", s.Keyword())
		return
	}
	d.Warnf(w.Pos, "surplus-words", s.Keyword(), hint,
		"%q and the rest of the line are ignored, as in keepalived, because %s takes "+
			"no more values", lex.Shorten(w.Text), s.Keyword())
}

// checkPunctuation reports the comments and semicolons of other languages, which are read as values.
// The first values words of the statement are required, so // may start a path there.
func (d *decoder) checkPunctuation(s *syntax.Stmt, values int) {
	for i, w := range s.Words {
		if w.Quoted || w.Text == "" {
			continue
		}
		if s.Def.HasOwnQuoting() && strings.Contains(s.Rest.Text, "'") {
			return // the words are not those of the command
		}
		if w.Text[0] == '/' && (w.Text == "//" ||
			i >= values && (strings.HasPrefix(w.Text, "//") || strings.HasPrefix(w.Text, "/*"))) {
			if values == 0 {
				d.ExplainComment(w.Pos, w.Text[:2], s.CommentHint(i))
			}
			d.Warnf(s.CaretPos(i), diag.CodeComment, s.Keyword(), s.CommentHint(i),
				"%s does not start a comment: it is read as a value", w.Text[:2])
			return
		}
		if i == len(s.Words)-1 && w.Text[len(w.Text)-1] == ';' {
			hint := "delete the semicolon, or put the value in double quotes"
			if s.HasSecret() {
				hint = "delete the semicolon. If it really is part of the secret, put the value in double quotes"
			}
			d.Warnf(s.CaretPos(i), diag.CodeSemicolon, s.Keyword(), hint,
				"the semicolon does not end the statement: it becomes part of the value")
		}
	}
}

// checkCut reports a text value that a comment character cuts off, as in /health#top.
func (d *decoder) checkCut(s *syntax.Stmt) {
	explained := func(f Diagnostic) bool {
		return f.Code == "escaped-comment" && f.File == s.Pos.File && f.Line == s.Pos.Line
	}
	if s.Cut == syntax.CutsRest && len(s.Words) == 2 && !s.Words[1].Quoted && !slices.ContainsFunc(d.List, explained) {
		d.Warnf(s.Words[1].Pos, "comment-in-value", s.Keyword(),
			"put the value in double quotes. If you meant to start a comment, put a space before the # or !",
			"the value of %s is cut off because # and ! start a comment, as in keepalived", s.Keyword())
	}
}

// secret reports a secret that a comment cuts off, or that is in a world-readable file.
func (d *decoder) secret(s *syntax.Stmt) {
	at, kw := s.Pos, s.Keyword()
	if s.Cut == syntax.CutsRest && len(s.Words) > 1 {
		d.Warnf(s.Words[len(s.Words)-1].Pos, "comment-in-value", kw,
			"to use the full value of "+kw+", put it in double quotes. This changes the secret, so "+
				"change it everywhere at the same time",
			"the value of %s is cut off because # and ! start a comment, as in keepalived", kw)
	}
	d.Mark() // reported once per file
	if d.modes == nil || d.facts.exposed[at.File] {
		return
	}
	if d.facts.exposed == nil {
		d.facts.exposed = map[FileName]bool{}
	}
	d.facts.exposed[at.File] = true
	if mode, err := d.modes.Mode(at.File.String()); err == nil && mode&0o004 != 0 {
		d.Warnf(at, "readable-secret", kw, "chmod o-rwx "+shellescape.Quote(at.File.String()),
			`%s has mode %04o, so every user of this host can read the "%s" line in it`, at.File, mode.Perm(), kw)
	}
}

// masked rejects the Stars that stand for a secret.
func (d *decoder) masked(at Pos, kw string) {
	d.Errorf(at, CodeMasked, kw, "use the real password; clusterctl get --show-secrets prints it",
		"the value of %s is masked: it consists only of asterisks", kw)
}

// maskedPart reports Stars in a command or path. It only warns, so that a stored generation still
// starts; see RejectNew.
func (d *decoder) maskedPart(at Pos, kw, text string) {
	if redact.HasMask(text) {
		d.Warnf(at, CodeMasked, kw, "use the real password; clusterctl get --show-secrets prints it",
			"%s contains the asterisks of a masked password", kw)
	}
}
