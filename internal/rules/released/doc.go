// Package released recovers typed facts from the journal entries of releases up to 25d85773, which stored
// only text. It is frozen to the wording of those releases. Other code must not search a message;
// internal/harness/arch/messages_test.go enforces that, and lists the exceptions.
package released
