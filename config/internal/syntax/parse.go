package syntax

import (
	"quorate/config/internal/diag"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
)

// Input names a configuration and the director for which it is read.
type Input struct {
	Main     string // path of the main file
	Source   source.Source
	ConfigID string // compared with @NAME conditions
	Schema   *schema.Schema
	Sink     *diag.Sink
	// Lines, if set, are what Parse reads in place of the main file.
	Lines []Line
}

// Options adjusts Parse. The zero value parses everything.
type Options struct {
	// IncludeCheck is the default strictness of include lines. The callback of Parse updates it when
	// it sees include_check.
	IncludeCheck *IncludeCheck
	// Skip is offered the text of each virtual_server block that has no comments, quotes or
	// directives. If it returns true, the block is not parsed.
	Skip func(block string) bool
	// Cache supplies the virtual_server blocks that an earlier parse has seen.
	Cache Cache
	// SharedCache says that Cache serves several config IDs, so blocks with conditions are not cached.
	SharedCache bool
	// NoFastPath sends every line through the general reader. Tests compare the two.
	NoFastPath bool
}

// Result summarizes a configuration that was read.
type Result struct {
	ConfigIDs    []Word // the first use of each name in an @ condition
	Complete     bool   // false if a limit or an unreadable encoding ended the parse
	Skipped      bool   // Options.Skip accepted a block
	HasVariables bool
}

// Parse reads a configuration and calls each for every top-level statement as soon as it is
// complete. The statement and its children are reused after each returns.
func Parse(in Input, opt Options, each func(*Stmt)) Result {
	r := &reader{src: in.Source, id: in.ConfigID, sink: in.Sink, opt: opt}
	r.tree = &builder{sink: in.Sink, schema: in.Schema, done: each, surplus: r.surplus, line: r.lineAt,
		stack: []level{{s: &Stmt{}, in: in.Schema.Root}}}
	r.out, r.deferChecks = r.tree, opt.Cache != nil && opt.Cache.Expected() != Digest{}
	if in.Lines != nil {
		r.frames = []*frame{{file: in.Main, body: in.Lines}}
		r.run()
	} else {
		r.readMain(in.Main)
	}
	if !r.stopped { // otherwise the input is cut off, and more diagnostics would mislead
		r.tree.finish()
	}
	return r.result()
}

// Handler receives the statements and braces of a configuration in order.
type Handler interface {
	// Line is called for each physical line, before its statements and braces.
	Line(Line)
	// Statement must copy words. The reader fills in Cut of the result, and Rest and Glued if its Def has
	// its own quoting.
	Statement(words []Word) *Stmt
	Open(at diag.Pos)
	Close(at diag.Pos)
	// AtTopLevel reports whether no block is open.
	AtTopLevel() bool
}

// Offer receives the text of a virtual_server block without directives, which starts at a position. If it
// returns true, the block is not read.
type Offer func(block string, at diag.Pos) bool

// Scan expands a configuration like Parse, but leaves the nesting of blocks to h. As in keepalived,
// the braces of an undefined ${NAME} count as block braces. offer may be nil.
func Scan(in Input, h Handler, offer Offer) Result {
	r := &reader{src: in.Source, id: in.ConfigID, sink: in.Sink, out: h, offer: offer}
	r.readMain(in.Main)
	return r.result()
}

func (r *reader) result() Result {
	return Result{ConfigIDs: r.ids, Complete: !r.stopped, Skipped: r.skipped, HasVariables: len(r.vars) > 0}
}

// Limits of one parse. They exceed what real files need, and stop a hostile file before it costs much
// memory or time. docs/reference/limits.md lists them.
const (
	maxFiles          = 100_000    // a file counts each time it is included
	maxPieces         = 10_000_000 // lines and braces, which bound the statements
	maxBlock          = 1_000_000  // statements in one top-level block, which are all in memory
	maxIncludeDepth   = 16
	MaxDepth          = 32        // nesting of blocks
	MaxLine           = 64 << 10  // one line after substitution
	maxExpansion      = 32 << 20  // bytes produced by variables
	maxSubstitutions  = 1_000_000 // uses of variables
	maxRepetitions    = 200_000   // values of one ~SEQ
	maxVariableDepth  = 32
	MaxKeepalivedLine = 1023
)
