// Package textfile converts text as editors and shells save it to UTF-8 with LF or CRLF line ends.
// Everything that reads a file written by a person (a configuration, the script policy, a token, a
// passphrase, a track file) passes it through [Decode] first.
package textfile
