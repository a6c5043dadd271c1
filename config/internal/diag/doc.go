// Package diag defines source positions and diagnostics. A [Sink] collects the diagnostics of one
// parse, and [Diagnostics.Format] prints them with source excerpts. Both remove secrets.
package diag
