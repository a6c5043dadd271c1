// Package redact finds and hides passwords, keys and tokens in configuration text. It works on the
// appearance of lines and not on a parse, because a line that is invalid or commented out may still
// contain a secret. Every argument of a command counts as one. [Match] and [Restore] put secrets back,
// and [Tag] tells similar masks apart.
package redact
