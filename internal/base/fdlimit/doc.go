// Package fdlimit recognizes errors that come from a lack of file descriptors, and gives their remedy.
//
// Without a free descriptor every open, socket and exec fails. The caller's usual remedy, such as
// repairing a file or loading a kernel module, then does not help.
package fdlimit
