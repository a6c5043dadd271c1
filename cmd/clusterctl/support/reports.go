package support

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"quorate/api"
	"quorate/internal/program/console"
	"quorate/node/doctor"
)

// signs are those of clusterctl status.
var signs = map[doctor.Harm]string{doctor.Critical: "!!", doctor.Warning: "! ", doctor.Remark: "- "}

// ShowReports prints what was found on each host, the worst first. What other hosts say is to be
// done is for them alone: it would do harm here, and they may be somebody else's by now.
func ShowReports(w io.Writer, all *api.Examinations, others bool) {
	for k, r := range all.Reports {
		if k > 0 {
			console.Say(w, "\n")
		}
		prompt, todo := "$", "->"
		if others {
			prompt, todo = console.Name(r.Host)+"#", "-> on "+console.Name(r.Host)+":"
		}
		showReport(w, r, prompt, todo)
		if k+1 == len(all.Reports) || !slices.Equal(r.Looked, all.Reports[k+1].Looked) { // else it is told once
			console.Say(w, "checked     %s\n", wrap(r.Looked, 67))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all.Silent)) {
		console.Say(w, "! %s\n  on %s: clusterctl doctor\n", console.Clean(api.NoAnswer(name, all.Silent[name])),
			console.Name(name))
	}
}

func showReport(w io.Writer, r doctor.Report, prompt, todo string) {
	found := "no problems found"
	if n := len(r.Findings); n == 1 {
		found = "1 finding"
	} else if n > 1 {
		found = fmt.Sprintf("%d findings, most severe first", n)
	}
	console.Say(w, "%s (%s): %s\n", console.Name(r.Host), console.Clean(r.For), found)
	for _, f := range r.Findings {
		console.Say(w, "%s %s\n", signs[f.Harm], console.Clean(f.Found))
		if f.Why != "" {
			console.Say(w, "     %s\n", console.Clean(f.Why))
		}
		if f.Fix != "" {
			console.Say(console.Verbatim(w), "     %s %s\n", prompt, console.Clean(f.Fix))
		}
		if f.Note != "" {
			console.Say(w, "     %s %s\n", todo, console.Clean(f.Note))
		}
	}
	for _, u := range r.Unseen {
		console.Say(w, "not checked: %s\n", console.Clean(u))
	}
}

// wrap makes lines of words, the further ones as far in as the first.
func wrap(words []string, width int) string {
	var b strings.Builder
	at := 0
	for k, word := range words {
		word = console.Clean(word)
		if at+len(word) > width {
			b.WriteString("\n            ")
			at = 0
		} else if k > 0 {
			b.WriteString(" ")
		}
		b.WriteString(word)
		at += len(word) + 1
	}
	return b.String()
}

// Failed says whether a report has more than remarks, or is missing.
func Failed(all *api.Examinations) bool {
	return len(all.Silent) > 0 || slices.ContainsFunc(all.Reports, func(r doctor.Report) bool {
		return r.Worst() == doctor.Critical || r.Worst() == doctor.Warning
	})
}
