// Package scriptpolicy implements the policy file, in which a host's root limits what a pushed
// configuration may do on that host.
//
// [Policy] caches the file and answers one question per kind of rule: [Policy.Admit] for programs,
// [Policy.Reads] and [Policy.Writes] for files, and [Policy.Connects] and [Policy.Checks] for
// network destinations. [Default] documents the syntax.
package scriptpolicy
