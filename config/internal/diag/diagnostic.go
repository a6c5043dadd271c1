package diag

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorate/config/internal/lex"
)

// Severity orders diagnostics.
type Severity uint8

// Severities. A file with an Error is refused by push and -t; a Warning is reported.
const (
	_ Severity = iota
	Info
	Warning
	Error
)

// Diagnostic is one finding in a file.
type Diagnostic struct {
	Severity Severity `json:"severity"`
	Code     string   `json:"code"` // stable, kebab-case: "unknown-keyword", "out-of-range"
	Pos
	Keyword string `json:"keyword"`
	Message string `json:"message"` // lower case, names the value
	Hint    string `json:"hint"`    // what to do about it; may be empty
	// Nodes lists the config IDs that it applies to. Empty means all.
	Nodes []string `json:"nodes,omitempty"`
	// More counts the further lines with the same diagnostic. Errors are always listed individually.
	More int `json:"more,omitempty"`
	// Unlisted is set for a summary: the number of findings that it stands for.
	Unlisted int `json:"unlisted,omitempty"`
	// Name is what an "unknown-script" finding is about.
	Name string `json:"-"`
	// Resembles is the brace or comment character that a "lookalike-character" was typed for, or 0.
	Resembles rune `json:"-"`
	// Keepalived is what keepalived does with the line. Instead may have the line that it uses in its place.
	Keepalived Reaction `json:"-"`
	Instead    string   `json:"-"`
	// Vital is set if Merge has left out a line that is about an election, authentication or a script.
	Vital bool `json:"-"`
}

// String returns the word that operators see: "error", "warning" or "info".
func (s Severity) String() string {
	switch s {
	case Error:
		return "error"
	case Warning:
		return "warning"
	case Info:
		return "info"
	}
	return fmt.Sprintf("severity(%d)", uint8(s))
}

// String returns the first line of the output of Format.
func (d Diagnostic) String() string {
	return fmt.Sprintf("%s: %s: %s [%s]%s", d.Pos, d.Severity, d.Message, d.Code, d.Extent())
}

// Extent returns a suffix that gives Nodes and More, or "" if neither is set.
func (d Diagnostic) Extent() string {
	s := ""
	switch {
	case d.More == 1:
		s = " (and on 1 more line)"
	case d.More > 1:
		s = fmt.Sprintf(" (and on %d more lines)", d.More)
	}
	if len(d.Nodes) > 0 {
		s += " (for " + strings.Join(d.Nodes, ", ") + ")"
	}
	return s
}

// Diagnostics are the findings of one parse, in the order of Sort.
type Diagnostics []Diagnostic

// HasErrors reports whether the file must be refused.
func (ds Diagnostics) HasErrors() bool { return ds.Count(Error) > 0 }

// Codes of limits that several packages refer to.
const (
	CodeTooLarge      = "too-large"
	CodeTooManyErrors = "too-many-errors"
)

// Exceeded returns the errors which say that the input exceeds a limit. Only a part of it was read
// then, so a command that tolerates other errors must refuse it.
func (ds Diagnostics) Exceeded() Diagnostics {
	out := ds.Oversized()
	if i := slices.IndexFunc(ds, func(d Diagnostic) bool { return d.Code == CodeTooManyErrors }); i >= 0 {
		out = append(out, ds[i])
	}
	return out
}

// Oversized is Exceeded without the limit on errors, for input that need not be valid: a fragment, or a
// file with lines that keepalived skips.
func (ds Diagnostics) Oversized() (out Diagnostics) {
	for _, d := range ds {
		switch d.Code {
		case CodeTooLarge, "too-many-files", "include-depth", "too-deep", "line-too-long", "expansion-too-large":
			if d.Severity == Error {
				out = append(out, d)
			}
		}
	}
	return out
}

// Count returns how many findings have severity s, including those that are not listed.
func (ds Diagnostics) Count(s Severity) int {
	n := 0
	for _, d := range ds {
		if d.Severity == s {
			n += max(1, d.Unlisted)
		}
	}
	return n
}

// Errors returns the first few errors on one line, for a log. One is not enough, because it often
// follows from the next: a block lacks a keyword that is misspelled inside it.
func (ds Diagnostics) Errors() string {
	const most = 5
	var list []string
	for _, d := range ds {
		if d.Severity == Error {
			list = append(list, d.String())
		}
	}
	if more := len(list) - most; more > 0 {
		list = append(list[:most], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(list, "; ")
}

// Sort orders by file, line and column, errors first where they share a place.
func (ds Diagnostics) Sort() {
	slices.SortStableFunc(ds, func(a, b Diagnostic) int {
		return cmp.Or(
			ComparePos(a.Pos, b.Pos),
			cmp.Compare(b.Severity, a.Severity),
			cmp.Compare(a.Code, b.Code),
			cmp.Compare(a.Unlisted, b.Unlisted),
			cmp.Compare(a.Message, b.Message),
		)
	})
}

// ErrorsLast orders by severity, so that the errors stay visible on a terminal.
func (ds Diagnostics) ErrorsLast() {
	slices.SortStableFunc(ds, func(a, b Diagnostic) int { return cmp.Compare(a.Severity, b.Severity) })
}

// CodeEncoding is the code of the note that a file was converted when it was read.
const CodeEncoding = "file-encoding"

const CodeLineNumbers = "line-numbers"

// CodeUnmatchedQuote is the code of a quote that is not closed on its line.
const CodeUnmatchedQuote = "unmatched-quote"

// CodeMasked is the code for asterisks in place of a secret.
const CodeMasked = "masked-secret"

// CodeNoRole is the code of "primary" with a check that cannot tell a primary from a replica.
const CodeNoRole = "no-role-check"

// Text that was pasted from a web page, a word processor or another configuration language often
// parses, but does not mean what it looks like. keepalived and earlier releases run such files, so
// the findings here are warnings, and the values are used as written.

const (
	CodeInvisible = "invisible-character"
	CodeLookalike = "lookalike-character"
	CodeQuotes    = "typographic-quotes"
	CodeNotUTF8   = "not-utf8"
	CodeComment   = "foreign-comment"
	CodeSemicolon = "trailing-semicolon"
	CodeEmpty     = "configures-nothing"
)

const (
	HintLineNumber   = "if this is a line number from a listing, delete it"
	HintComments     = "comments start with # or !"
	HintSemicolon    = "delete the semicolon"
	HintBlockComment = "/* and */ do not form a comment, so the lines between them take effect"
)

// Advice reports whether keepalived's own test would accept the line silently: it is valid, but may be
// unintended. clusterd -t prints advice without changing its exit status.
func (d Diagnostic) Advice() bool {
	return d.Severity == Info || d.Severity == Warning && slices.Contains(advice, d.Code)
}

var advice = []string{
	"address-not-owned", "ah-trap", "check-source-moves", "check-too-slow", "close-priorities",
	"comment-in-value", "default-priority", "duplicate-address", "duplicate-keyword", "escapes-differ",
	"fault-no-peer", "first-address", "bgp-connections", "bgp-untracked", "drain-routes",
	"include-no-match", "interface-without-address", "mixed-families", "no-check", "no-check-source",
	"no-effect", "no-effect-yet", "nopreempt-weight", "own-address", "quorum-without-sorry",
	"readable-secret", "same-destination", "script-stops-keepalived", "no-init-script", "version-dependent",
	"server-is-service", "server-is-vip", "short-advert-int", "short-check-timer", "surplus-words", "unsafe-argument",
	"weight-too-large", "weight-too-small",
	"mixed-line-ends", CodeComment, CodeEmpty, CodeInvisible, CodeLookalike, CodeNotUTF8, CodeQuotes, CodeSemicolon,
	CodeNoRole,
}

// IsWideBrace reports whether d is about a full-width brace that was typed for a block's brace.
func (d Diagnostic) IsWideBrace() bool { return d.Resembles == '{' || d.Resembles == '}' }

// MixesUnicast reports whether d says that some directors use unicast adverts and others multicast.
func (d Diagnostic) MixesUnicast() bool {
	return d.Code == "nodes-differ" && d.Keyword == "unicast_peer"
}

// RejectNew turns into errors the warnings for which a new file is refused. check, push and import
// call it. Code that loads a stored generation or starts a daemon must not.
func (ds Diagnostics) RejectNew() {
	for i := range ds {
		if ds[i].Code == CodeQuotes || ds[i].Code == CodeNoRole || ds[i].Code == CodeMasked {
			ds[i].Severity = Error
		}
	}
}

// NamesUnknownInstance reports whether d is about an instance name in the cluster block. Another
// director may have that instance, so the severity depends on what is known about the others.
func NamesUnknownInstance(d Diagnostic) bool {
	return d.Code == "unknown-instance" &&
		lex.HasField("takeover without_quorum fence dead_interval heal release_clients drain_connections "+
			"announce", d.Keyword)
}

// Alike assumes that all directors read the same configuration, which turns warnings about unknown
// instances in the cluster block into errors.
func (ds Diagnostics) Alike() {
	for k := range ds {
		if NamesUnknownInstance(ds[k]) {
			ds[k].Severity = Error
		}
	}
}
