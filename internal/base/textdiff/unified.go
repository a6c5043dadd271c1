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
	var out strings.Builder
	Write(func(s string) { out.WriteString(s) }, oldName, newName, was, is)
	return out.String()
}

// Write passes the result of Unified to add in pieces, because it may be as large as both texts. No piece
// ends within a character.
func Write(add func(string), oldName, newName, was, is string) {
	if was != is {
		old, now := split(was), split(is)
		add(fmt.Sprintf("--- %s\n+++ %s\n", oldName, newName))
		writeHunks(old, now, lcs.DiffLines(old, now), add)
	}
}

func writeHunks(old, now []string, changes []lcs.Diff, add func(string)) {
	write := func(mark string, lines []string) {
		for _, line := range lines {
			add(mark)
			if add(line); !strings.HasSuffix(line, "\n") {
				add("\n\\ No newline at end of file\n")
			}
		}
	}
	for len(changes) > 0 {
		n := 1
		for n < len(changes) && changes[n].Start-changes[n-1].End <= 2*context {
			n++
		}
		first, last := changes[0], changes[n-1]
		before, after := min(context, first.Start), min(context, len(old)-last.End)
		add(fmt.Sprintf("@@ -%s +%s @@\n", span(first.Start-before, last.End+after),
			span(first.ReplStart-before, last.ReplEnd+after)))
		at := first.Start - before
		for _, c := range changes[:n] {
			write(" ", old[at:c.Start])
			write("-", old[c.Start:c.End])
			write("+", now[c.ReplStart:c.ReplEnd])
			at = c.End
		}
		write(" ", old[at:at+after])
		changes = changes[n:]
	}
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
