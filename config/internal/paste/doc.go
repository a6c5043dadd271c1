// Package paste diagnoses files that were damaged by copying from a web page, a listing or a word
// processor: line numbers, invisible spaces and full-width braces. It reports the cause once, with a
// command that repairs the file where that is safe.
package paste
