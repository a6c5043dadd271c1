// Package source defines how the parser gets its files, and provides an in-memory implementation. It
// also converts the encodings that editors save, and expands include patterns. It does no I/O.
package source
