package rules

import "strings"

// Author is who made a change. The store keeps it as one string, whose format all releases share:
// "CALLER@DIRECTOR", optionally followed by " (says CLAIMED)".
type Author struct {
	Verified string // "root@d1", "user alice@d1", "member d2@d1"
	Claimed  string // the caller's own statement, such as the user behind sudo
}

const says = " (says "

// ParseAuthor is the inverse of [Author.String].
func ParseAuthor(stored string) Author {
	if at := strings.LastIndex(stored, says); at >= 0 && strings.HasSuffix(stored, ")") {
		return Author{stored[:at], stored[at+len(says) : len(stored)-1]}
	}
	return Author{Verified: stored}
}

func (a Author) String() string {
	if a.Claimed == "" {
		return a.Verified
	}
	return a.Verified + says + a.Claimed + ")"
}

// Caller returns who asked, without the director, and whether that is a user with a key.
func (a Author) Caller() (name string, remote bool) {
	name, _, ok := strings.Cut(a.Verified, "@")
	return name, ok && strings.HasPrefix(name, "user ")
}
