package textdiff

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/aymanbagabas/go-udiff/lcs"
)

// context is the number of unchanged lines around a change.
const context = 3

// Unified compares two texts line by line, in the format of diff -u. The library finds the changes. Its
// own output has wrong line numbers after a hunk that joins two changes, and costs several times as much.
func Unified(oldName, newName, was, is string) string {
	if was == is {
		return ""
	}
	old, now := split(was), split(is)
	var out strings.Builder
	write := func(mark byte, lines []string) {
		for _, line := range lines {
			out.Grow(1 + len(line)) // doubles the buffer, where WriteString would add a quarter
			out.WriteByte(mark)
			if out.WriteString(line); !strings.HasSuffix(line, "\n") {
				out.WriteString("\n\\ No newline at end of file\n")
			}
		}
	}
	fmt.Fprintf(&out, "--- %s\n+++ %s\n", oldName, newName)
	for changes := lcs.DiffLines(old, now); len(changes) > 0; {
		n := 1
		for n < len(changes) && changes[n].Start-changes[n-1].End <= 2*context {
			n++
		}
		first, last := changes[0], changes[n-1]
		before, after := min(context, first.Start), min(context, len(old)-last.End)
		fmt.Fprintf(&out, "@@ -%s +%s @@\n", span(first.Start-before, last.End+after),
			span(first.ReplStart-before, last.ReplEnd+after))
		at := first.Start - before
		for _, c := range changes[:n] {
			write(' ', old[at:c.Start])
			write('-', old[c.Start:c.End])
			write('+', now[c.ReplStart:c.ReplEnd])
			at = c.End
		}
		write(' ', old[at:at+after])
		changes = changes[n:]
	}
	return out.String()
}

func split(text string) []string {
	return slices.AppendSeq(make([]string, 0, strings.Count(text, "\n")+1), strings.Lines(text))
}

// span names the lines with the indices from to end-1. An empty span is named by the line before it.
func span(from, end int) string {
	switch end - from {
	case 0:
		return fmt.Sprintf("%d,0", from)
	case 1:
		return strconv.Itoa(end)
	}
	return fmt.Sprintf("%d,%d", from+1, end-from)
}
