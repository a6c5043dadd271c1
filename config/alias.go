package config

import (
	"quorate/config/internal/diag"
	"quorate/config/internal/format"
	"quorate/config/internal/importer"
	"quorate/config/internal/redact"
	"quorate/config/internal/source"
)

// This file exports what the internal packages implement.

type (
	// Pos is the position of a word: File, Line and Column. Lines and columns count from 1, and
	// columns are in bytes.
	Pos = diag.Pos
	// FileName is an interned file name. Its String method returns the name.
	FileName = diag.FileName
	// Severity orders diagnostics.
	Severity = diag.Severity
	// Diagnostic is one finding: a Severity, a stable Code, a Pos, a Message and a Hint.
	Diagnostic = diag.Diagnostic
	// Diagnostics are the findings of one parse. HasErrors reports whether the file must be
	// rejected, and Format prints them as a compiler does.
	Diagnostics = diag.Diagnostics

	// Source supplies files to the parser, through ReadFile(path) and Glob(pattern). See [Parse]
	// for what an implementation must guarantee.
	Source = source.Source
	// Files is a Source in memory: a map from path to contents.
	Files = source.Files
	// Stored marks a Source whose files were accepted earlier, possibly by an older release.
	Stored = source.Stored
	// Environment is a Source that also supplies environment variables, for ${_ENV NAME}.
	Environment = source.Environment
	// NotHere is the error of Glob for a pattern that refers to another host.
	NotHere = source.NotHere

	// PrintOptions controls Print and Statements: ShowSecrets, and Origin for source positions.
	PrintOptions = format.PrintOptions
	// Statement is the JSON form of a statement, as described by JSONSchema.
	Statement = format.Statement
)

// Severities. push and clusterd -t reject a file that has an Error.
const (
	Info    = diag.Info
	Warning = diag.Warning
	Error   = diag.Error
)

// Diagnostic codes that callers act on.
const (
	// CodeEncoding marks the note that a file was converted when it was read.
	CodeEncoding = diag.CodeEncoding
	// LeftOut marks a line that keepalived ignores, and that Merge commented out.
	LeftOut = importer.LeftOut
	// TimeCorrected marks a malformed time that keepalived reads as microseconds. Merge wrote the
	// intended time or the default, so the result differs from what ran before.
	TimeCorrected = importer.TimeCorrected
)

// Unread returns the errors in ds which say that a file, or a part of one, was not read: it is no
// configuration, exceeds a limit, or has an include that failed. A program that tolerates invalid lines
// must still refuse such a file.
func Unread(ds Diagnostics) Diagnostics { return diag.Unread(ds) }

// At returns a position. line and column are 0 if unknown.
func At(file string, line, column int) Pos { return diag.At(file, line, column) }

// NameOf interns a file name.
func NameOf(file string) FileName { return diag.NameOf(file) }

// MaxBytes limits the size of a configuration, with all of its includes.
const MaxBytes = source.MaxBytes

// ErrTooLarge is what a Source wraps when it refuses to read a file because of MaxBytes.
var ErrTooLarge = source.ErrTooLarge

// Stars replaces a secret in all output.
const Stars = redact.Stars

// MaskSecrets returns the files with Stars in place of every secret, also in comments and
// variables. A push needs the masks of TagSecrets.
func MaskSecrets(files Files) Files { return redact.Files(files) }

// Secrets returns the words that MaskSecrets hides, and that other texts are unlikely to have by chance.
func Secrets(files Files) []string { return redact.Secrets(files) }

// Format returns a file in the standard layout, without changing its meaning. A file that FormatFile
// refuses is returned unchanged.
func Format(text string) string {
	if laid, over := FormatFile("", text); over == nil {
		return laid
	}
	return text
}

// FormatFile is Format for the file called name. It refuses a file that is no configuration or exceeds a
// limit of Parse, and then returns only the errors that say so. Other errors do not matter.
func FormatFile(name, text string) (string, Diagnostics) {
	return format.Layout(name, text, theSchema())
}

// Inline returns the main file with its includes in place. ok is false if an include depends on a
// director or a variable.
func Inline(main string, files Files) (text string, ok bool) { return format.Inline(main, files) }

// Print returns what the director opt.ConfigID reads after conditions, variables, repetitions and
// includes. The text parses to the same Config, unless secrets are masked.
func Print(main string, src Source, opt Options, po PrintOptions) (string, Diagnostics) {
	return format.Print(input(main, src, opt), po)
}

// Statements is like Print, but returns data.
func Statements(main string, src Source, opt Options, po PrintOptions) ([]Statement, Diagnostics) {
	return format.Statements(input(main, src, opt), po)
}

// FromJSON converts a JSON array of statements, or an object with such an array in "statements", to
// the text of a keepalived.conf.
func FromJSON(data []byte) (string, error) { return format.FromJSON(data, theSchema()) }

// JSONSchema describes the result of Statements in JSON Schema 2020-12.
func JSONSchema() map[string]any { return theSchema().JSONSchema() }

// Merge combines the keepalived configurations of several directors into one file called name.
// mains has each director's main file. Differences get @NAME prefixes, and lines that keepalived
// ignores are commented out with the reason. The diagnostics refer to the result.
func Merge(name string, nodes []string, mains map[string]string, src func(node string) Source) (string, Diagnostics) {
	return newImporter().Merge(name, nodes, mains, src)
}

// FileEdit is a change to a director's own file, for MergeEdits. From and To are results of Merge for that Director
// alone. With Replace, To is the director's whole part. An empty Director means all.
type FileEdit = importer.Edit

// MergeEdits applies edits to the directors' parts of a valid configuration, and merges the parts as Merge does. A
// setting that an edit does not touch stays as it is. The text is empty if there is nothing to change, and if a
// setting differs from both sides of its edit: the diagnostics then list those conflicts.
func MergeEdits(name string, nodes []string, main string, files Files, edits ...FileEdit) (string, Diagnostics) {
	return newImporter().MergeEdits(name, nodes, main, files, edits)
}

func newImporter() importer.Importer {
	return importer.Importer{Schema: theSchema(),
		Lint: func(main string, src Source, id string) Diagnostics { return Lint(main, src, Options{ConfigID: id}) },
		Render: func(main string, src Source, ids []string) Diagnostics {
			_, ds := (&Renderer{ShareChecks: true}).RenderOn(main, src, ids, nil)
			return ds
		}}
}
