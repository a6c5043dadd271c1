// Package schema describes the keywords of keepalived.conf: in which block each may appear, which
// values it takes, and whether quorate supports it. The data is in keywords.tsv, values.tsv and
// feature.go. The package also suggests corrections for misspelled keywords, and generates the JSON
// Schema.
package schema
