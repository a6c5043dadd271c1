package syntax

// Limits of one parse. They exceed what real files need, and stop a hostile file before it costs much
// memory or time. docs/configuration.md lists them.
const (
	maxFiles          = 100_000 // a file counts each time it is included
	maxIncludeDepth   = 16
	MaxDepth          = 32        // nesting of blocks
	maxLine           = 64 << 10  // one line after substitution
	maxExpansion      = 32 << 20  // bytes produced by variables
	maxSubstitutions  = 1_000_000 // uses of variables
	maxRepetitions    = 200_000   // values of one ~SEQ
	maxVariableDepth  = 32
	maxKeepalivedLine = 1023
)
