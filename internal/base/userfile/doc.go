// Package userfile reads a file whose path a user chose. Such a path may lead to anything: a disk
// image, /dev/zero, or a named pipe at which open(2) would wait for ever. Each [Kind] of file has a size
// limit, and a file above it is refused, never cut short.
package userfile
