// Package intern replaces the strings in a data structure with shared copies.
//
// A parsed word is a substring of its file, so a single "wlc" can keep megabytes alive for as long as
// the configuration runs. A large configuration has a million fields, so the offsets of the strings
// are computed once per type, and not found by reflection on every value.
package intern
