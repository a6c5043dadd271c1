package diag

import (
	"slices"

	"quorate/config/internal/lex"
)

// CodeEncoding is the code of the note that a file was converted when it was read.
const CodeEncoding = "file-encoding"

const CodeLineNumbers = "line-numbers"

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
	HintBlockComment = "the lines between /* and */ are not commented out and take effect"
)

// Advice reports whether keepalived's own test would accept the line silently: it is valid, but may be
// unintended. clusterd -t prints advice without changing its exit status.
func (d Diagnostic) Advice() bool {
	return d.Severity == Info || d.Severity == Warning && slices.Contains(advice, d.Code)
}

var advice = []string{
	"address-not-owned", "ah-trap", "check-source-moves", "check-too-slow", "close-priorities",
	"comment-in-value", "default-priority", "duplicate-address", "duplicate-keyword", "escapes-differ",
	"first-address",
	"include-no-match", "interface-without-address", "mixed-families", "no-check", "no-check-source",
	"no-effect", "no-effect-yet", "nopreempt-weight", "own-address", "quorum-without-sorry",
	"readable-secret",
	"server-is-service", "server-is-vip", "short-advert-int", "short-check-timer", "surplus-words", "unsafe-argument",
	"weight-too-large", "weight-too-small",
	"mixed-line-ends", CodeComment, CodeEmpty, CodeInvisible, CodeLookalike, CodeNotUTF8, CodeQuotes, CodeSemicolon,
}

// MixesUnicast reports whether d says that some directors use unicast adverts and others multicast.
func (d Diagnostic) MixesUnicast() bool {
	return d.Code == "nodes-differ" && d.Keyword == "unicast_peer"
}

// RejectNew turns into errors the warnings for which a new file is refused. check, push and import
// call it. Code that loads a stored generation or starts a daemon must not.
func (ds Diagnostics) RejectNew() {
	for i := range ds {
		if ds[i].Code == CodeQuotes {
			ds[i].Severity = Error
		}
	}
}

// NamesUnknownInstance reports whether d is about an instance name in the cluster block. Another
// director may have that instance, so the severity depends on what is known about the others.
func NamesUnknownInstance(d Diagnostic) bool {
	return d.Code == "unknown-instance" && lex.HasField("takeover without_quorum fence dead_interval", d.Keyword)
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
