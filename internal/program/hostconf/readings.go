package hostconf

import (
	"slices"
	"strings"

	"quorate/config"
)

// codeTwoReadings is the code with which config.ForKeepalived marks a line that keepalived could read differently.
const codeTwoReadings = "two-readings"

// SplitTwoReadings separates those findings of config.ForKeepalived from the others.
func SplitTwoReadings(found config.Diagnostics) (twoReadings, others config.Diagnostics) {
	for _, d := range found {
		if d.Code == codeTwoReadings {
			twoReadings = append(twoReadings, d)
		} else {
			others = append(others, d)
		}
	}
	return twoReadings, others
}

// maxKeepalivedLine is the length after which keepalived begins another line, even within a comment.
const maxKeepalivedLine = 1023

// TwoReadings returns an error for each line of a File.Text that keepalived could read differently from quorate. It
// trusts a line that own, the host's present File.Text, has too, unless the difference depends on other lines.
func TwoReadings(text, own string) (refused config.Diagnostics) {
	lines, trusted := strings.Split(text, "\n"), map[string]bool{}
	for line := range strings.SplitSeq(own, "\n") {
		trusted[line] = true
	}
	_, _, found := config.ForKeepalived(Main, config.Files{Main: text}, config.Options{}, "")
	found, _ = SplitTwoReadings(found)
	for _, d := range found {
		if dependsOnOthers := d.Severity != config.Error; dependsOnOthers || !trusted[lines[d.Line-1]] {
			d.Severity = config.Error
			refused = append(refused, d)
		}
	}
	// The translation has no comments, so it says nothing about them.
	for k, line := range lines {
		_, afterBackslash, _ := strings.Cut(line, `\`)
		movesComment := strings.ContainsAny(afterBackslash, "#!")
		isComment := strings.IndexAny(strings.TrimSpace(line), "#!") == 0
		reported := func(d config.Diagnostic) bool { return int(d.Line) == k+1 }
		unclear := len(line) > maxKeepalivedLine || movesComment && !isComment
		if unclear && !trusted[line] && !slices.ContainsFunc(refused, reported) {
			refused = append(refused, config.Diagnostic{Severity: config.Error, Code: codeTwoReadings,
				Pos: config.At(Main, k+1, 1), Message: "keepalived could read a part of this comment as configuration",
				Hint: "delete the comment"})
		}
	}
	return refused
}
