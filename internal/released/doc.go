// Package released recovers typed facts from the messages of releases up to 25d85773, which sent and stored
// only text. It is the only package that may search a message, and it is frozen to the wording of those releases.
// Each function leaves input that already has its facts unchanged.
package released
