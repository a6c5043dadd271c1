// Package config parses keepalived.conf into a typed tree in which every value has a source
// position, and reports problems as a compiler does.
//
//	cfg, findings := config.Parse("/etc/keepalived/keepalived.conf", src, config.Options{ConfigID: "d2"})
//	if findings.HasErrors() { ... findings.Format(os.Stderr, src) ... }
//
// The package does no I/O: files come from a [Source]. [Parse] reads a file for one director.
// [Render] reads it for all directors of a cluster and compares the results. [Lint], [Format] and
// [Merge] serve the command-line tools, and package diff compares two configurations.
//
// Start with [Config] (model*.go), then follow a line into it:
//
//	bytes ──internal/syntax──▶ statements ──decoder.go──▶ fields of Config ──decoder_finish.go──▶ checks of the whole file
//
// Each keyword has a rule in the file that is named after its block, such as vrrp_instance.go. A
// keyword without a rule is validated against internal/schema/values.tsv. Nothing is dropped without
// a diagnostic. To add a keyword, see the function rules.
package config
