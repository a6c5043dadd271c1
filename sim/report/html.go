package report

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"regexp"
	"slices"
	"strings"

	"quorate/sim"
)

//go:embed page.html
var page string

// HTML writes the picture of SVG into a page that needs nothing from outside: it can be zoomed, a
// cursor shows the state of everything at an instant, and the lists of events and frames go along
// with it.
func HTML(w io.Writer, t sim.Timeline) error {
	d := newDrawing(t)
	d.all()
	tmpl, err := template.New("page").Funcs(template.FuncMap{
		"seconds": at,
		"class":   func(kind string) string { return strings.ReplaceAll(kind, " ", "-") },
	}).Parse(page)
	if err != nil {
		return err
	}
	failed := 0
	for _, e := range t.Expects {
		if !e.OK {
			failed++
		}
	}
	return tmpl.Execute(w, map[string]any{
		"T": t, "Width": width, "Height": d.y, "Left": left, "Right": right, "End": t.End.Seconds(),
		"Failed": failed,
		"Style":  template.CSS(svgStyle), "Drawing": template.HTML(d.b.String()), // every text in it is escaped where it is written
		"Claims": len(t.Expects), "Simulated": fmt.Sprintf("%.3f s", t.End.Seconds()),
		"Proves": paragraphs(t.Comment), "Events": withFaults(t),
	})
}

// paragraphLabel matches the labels in a scenario's comment, including those of earlier releases.
var paragraphLabel = regexp.MustCompile(`^(Expected result|Related incidents|Proves|Incident)`)

// paragraphs joins the lines of a scenario's comment. A blank line or a label starts a new paragraph.
func paragraphs(comment string) string {
	var out []string
	for _, line := range strings.Split(strings.TrimSpace(comment), "\n") {
		line = strings.TrimSpace(line)
		n := len(out)
		if n == 0 || line == "" || out[n-1] == "" || paragraphLabel.MatchString(line) {
			out = append(out, line)
			continue
		}
		out[n-1] += " " + line
	}
	return strings.Join(out, "\n")
}

// withFaults are the events and what was done to the world, in order.
func withFaults(t sim.Timeline) []sim.Moment {
	var all []sim.Moment
	for _, f := range t.Faults {
		if label(f.Text) != "" {
			all = append(all, sim.Moment{At: f.At, Host: "-", Kind: "fault", Text: f.Text})
		}
	}
	// A fault comes before what it brings about.
	all = append(all, t.Events...)
	slices.SortStableFunc(all, func(a, b sim.Moment) int { return cmp.Compare(a.At, b.At) })
	return all
}
