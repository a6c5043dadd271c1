// Package syncjournal keeps the kernel's connection reports across a restart of the checker worker.
//
// The socket that receives them, and a memory file with those that were received, lie on the supervisor's shelf.
// Reports are received straight into that file, so at any instant each is in one of the two. A successor receives them
// again from the last position at which the shared table was known to be complete.
//
// Nothing is stored on disk. A successor that finds another version starts with a new journal, and scans.
package syncjournal
