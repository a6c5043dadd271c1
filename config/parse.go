package config

import (
	"io/fs"
	"sync"
	"unsafe"

	"quorate/config/internal/diag"
	"quorate/config/internal/intern"
	"quorate/config/internal/paste"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// The tables are built on first use, because not every process parses a configuration.
var (
	theRules  = sync.OnceValue(rules)
	theSchema = sync.OnceValue(func() *schema.Schema {
		list := make([]schema.Rule, len(theRules()))
		for i, r := range theRules() {
			list[i] = schema.Rule{Block: r.block, Keyword: r.keyword, IsBlock: r.isBlock(), IfListed: r.maybe}
		}
		return schema.New(list)
	})
)

// Options controls Parse.
type Options struct {
	ConfigID string // the director's name, for @ID and ${_INSTANCE}
	Memo     *Memo  // cache from the previous Parse; may be nil
	// NoServices saves memory in large files. All virtual_server blocks are validated, but the Config
	// has one empty VirtualServer in their place.
	NoServices bool
	// Outline is NoServices for a file that is validated elsewhere. Self-contained services are
	// skipped, and their errors are not reported.
	Outline bool
	// ShareChecks saves memory in large files. Real servers whose TCP_CHECK, HTTP_GET or SSL_GET blocks
	// are equal may share one Check, which has no ConnectIP and the positions of one of the blocks.
	// Use Check.For to complete it. A Memo that was filled with this option returns such checks too.
	ShareChecks bool
}

// Parse reads the file main and its includes for the director opt.ConfigID. It never panics, and
// its time and memory are bounded for any input.
//
// Every field of an Instance, Script, VirtualServer, RealServer and Check is ready to use: V has
// the written, inherited or default value, and Set says whether it was written in the block
// itself. Global has only written values.
//
// # Obligations of callers
//
//   - Do not run a Config whose Diagnostics have errors. It is only the part that was understood.
//   - A Source must refuse what keepalived refuses to include: directories, executable files, and
//     anything else that is not a regular file. ReadFile returns the error.
//   - A Source must give the same answers during one Parse or Render, and never change returned bytes.
//   - Parse does not check whether interfaces, users and scripts exist, or whether a regex compiles.
//     Use Programs, Patterns and Subnets for that.
//   - A Config and its commands contain passwords: call Mask before showing it. Diagnostics, Print,
//     Statements and package diff hide them.
//
// # Differences from keepalived
//
// An undefined ${NAME}, a control character, an unknown keyword or an invalid value is an error.
// Only Merge reads such a file as keepalived does. A script may be defined after its use, and a line
// may exceed 1023 bytes; both cause a warning. Each diagnostic appears once. ${_RANDOM} is
// repeatable, so a check, a push and a restart agree. Where keepalived 2.2.7 and 2.4 differ, Parse
// follows 2.4 and adds a note.
func Parse(main string, src Source, opt Options) (*Config, Diagnostics) {
	opt.NoServices = opt.NoServices || opt.Outline
	if opt.Memo != nil && !opt.NoServices {
		cfg, ds, _ := opt.Memo.parse(main, src, opt)
		return cfg, ds
	}
	cfg, ds, _ := read(main, src, opt, mode{})
	if opt.Memo != nil && !ds.HasErrors() { // a daemon keeps cfg, which must not pin the file's text
		cfg.services.seen = nil
		restLayout().Intern(unsafe.Pointer(cfg), intern.Pool{})
	}
	return cfg, ds
}

// Lint is Parse with NoServices, and returns only the diagnostics.
func Lint(main string, src Source, opt Options) Diagnostics {
	_, ds, _ := LintTree(main, src, opt)
	return ds
}

// LintTree is Parse with NoServices. It also returns the config IDs in the file's conditions, in order
// of first use.
func LintTree(main string, src Source, opt Options) (cfg *Config, ds Diagnostics, ids []string) {
	opt.NoServices = true
	cfg, ds, words := read(main, src, opt, mode{})
	for _, w := range words {
		ids = append(ids, w.Text)
	}
	return cfg, ds, ids
}

// mode selects optimizations, which never change the result.
type mode struct {
	noFastPath bool
	memo       *memoRun
}

func input(main string, src Source, opt Options) syntax.Input {
	return syntax.Input{Main: main, Source: src, ConfigID: opt.ConfigID, Schema: theSchema(), Sink: &diag.Sink{}}
}

// read parses and decodes a configuration. It also returns the config IDs that its conditions name.
func read(main string, src Source, opt Options, how mode) (*Config, Diagnostics, []syntax.Word) {
	in := input(main, src, opt)
	d := &decoder{Sink: in.Sink, id: opt.ConfigID, schema: in.Schema, rules: theRules(), cfg: &Config{},
		memo: how.memo, noServices: opt.NoServices}
	if opt.ShareChecks && !opt.NoServices {
		d.shared = map[checkKey]*Check{}
	}
	d.modes, _ = src.(Modes)
	options := syntax.Options{IncludeCheck: &d.includeCheck, NoFastPath: how.noFastPath}
	if opt.Outline {
		options.Skip = d.uses.scan
	}
	if m := how.memo; m != nil {
		m.decoder, options.Cache, options.SharedCache = d, m, m.shared
		d.facts.kept = make([]movedService, 0, m.expected()+1)
	}
	res := syntax.Parse(in, options, d.top)
	d.skipped = res.Skipped
	if res.Complete {
		d.Statement, d.Line = nil, ""
		d.finish()
		if !d.used && !d.skipped && len(d.cfg.VirtualServers) == 0 && !res.HasVariables && !d.List.HasErrors() {
			d.Warnf(At(main, 0, 0), diag.CodeEmpty, "", "check that this is the right file, and that it was saved completely",
				"the file configures nothing: it is empty, or has only comments and lines for other directors")
		}
	}
	if d.noServices && (d.vs != nil || d.skipped) {
		d.cfg.VirtualServers = []*VirtualServer{{}}
	}
	return d.cfg, paste.Explain(d.Close(), src), res.ConfigIDs
}

// Modes is a Source that also knows file permissions, to report passwords in world-readable files.
type Modes interface {
	Mode(path string) (fs.FileMode, error)
}

// Recorder is a Source that keeps every file read through it, so that a push can send them as one
// bundle. With the same main path, the bundle's Glob finds exactly what was read here.
type Recorder struct {
	Source
	Files Files
}

var _ Source = (*Recorder)(nil)

// ReadFile reads each file only once, so that all directors see the same contents.
func (r *Recorder) ReadFile(p string) ([]byte, error) {
	if text, ok := r.Files[p]; ok {
		return unsafe.Slice(unsafe.StringData(text), len(text)), nil
	}
	data, err := r.Source.ReadFile(p)
	if err == nil {
		if r.Files == nil {
			r.Files = Files{}
		}
		r.Files[p] = unsafe.String(unsafe.SliceData(data), len(data))
	}
	return data, err
}
