package input

import (
	"slices"

	"quorate/config"
)

// SplitOwnKeywords removes the notices that a keyword is quorate's own, and returns those keywords. The notices matter
// only to a file that keepalived reads too. The one for shared_checks stays, because it also says when that works.
func SplitOwnKeywords(ds []config.Diagnostic) (rest config.Diagnostics, keywords []string) {
	for _, d := range ds {
		switch {
		case d.Code != "not-in-keepalived" || d.Severity != config.Info || d.Keyword == "shared_checks":
			rest = append(rest, d)
		case !slices.Contains(keywords, d.Keyword):
			keywords = append(keywords, d.Keyword)
		}
	}
	return rest, keywords
}
