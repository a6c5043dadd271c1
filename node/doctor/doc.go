// Package doctor judges whether a host is fit to be a director, or a real server, from what was
// seen there. It looks at nothing itself: node/host/examine gathers Facts.
//
// Checks is the list of all that it looks for. A rule is written there once, with the half sentence
// that says why it matters; docs/reference/doctor.md is made from the same list.
package doctor
