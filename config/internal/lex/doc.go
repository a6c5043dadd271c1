// Package lex has the lexical rules of keepalived.conf: blanks, comments, quotes, braces, directives
// and numbers. Its functions work on plain strings, so that the parser, the formatter and the secret
// masker agree on them.
package lex
