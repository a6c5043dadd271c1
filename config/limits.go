package config

import "errors"

// MaxBytes limits the size of a configuration, with all of its includes. That is room for about
// 60,000 services that each have four real servers with HTTP checks.
const MaxBytes = 64 << 20

// ErrTooLarge is what a Source wraps when it refuses to read a file because of MaxBytes.
var ErrTooLarge = errors.New("larger than the limit of 64 MiB")

// Limits of one reading. They are above what real files need, and stop a hostile one before it
// costs much memory or time. docs/configuration.md lists them.
const (
	maxFiles         = 100_000   // opened by include, each opening counted
	maxIncludeDepth  = 16        // files inside files
	maxDepth         = 32        // blocks inside blocks
	maxLine          = 64 << 10  // one line after substitution
	maxExpansion     = 32 << 20  // bytes that came out of variables
	maxSubstitutions = 1_000_000 // uses of variables
	maxRepetitions   = 200_000   // values of one ~SEQ
	maxVariableDepth = 32        // variables inside variables
	maxDiagnostics   = 1000      // errors; with them the reading ends
	maxOfKind        = 100       // warnings with one code
	maxNear          = 1000      // names that a misspelt one is compared with
	maxPeers         = 1000      // of one instance
	maxShown         = 400       // longest line printed with a caret
	keepalivedLine   = 1023
)
