package console

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// minLastColumn is the least width at which the last column is wrapped in place.
const minLastColumn = 28

// Rows collects the lines of a table, whose cells are separated by tabs.
type Rows struct {
	bytes.Buffer
	w io.Writer
}

// Table returns a table that is written to w by Flush.
func Table(w io.Writer) *Rows { return &Rows{w: w} }

// Flush aligns the cells and writes the table. If it is too wide for the terminal, the last column is
// wrapped, or the columns that do not fit move to indented lines below their row.
func (r *Rows) Flush() error {
	defer r.Reset()
	var aligned strings.Builder
	tw := tabwriter.NewWriter(&aligned, 0, 8, 2, ' ', 0)
	_, _ = tw.Write(r.Bytes()) // a strings.Builder does not fail
	_ = tw.Flush()
	text := aligned.String()
	if t, ok := r.w.(terminal); ok && slices.ContainsFunc(strings.Split(text, "\n"),
		func(l string) bool { return columns(l) > t.width }) {
		text = narrow(r.String(), t.width)
	}
	_, err := io.WriteString(Verbatim(r.w), text)
	return err
}

// narrow lays out a table that is wider than the terminal.
func narrow(text string, width int) string {
	var rows [][]string
	var widths []int
	for line := range strings.SplitSeq(text, "\n") {
		cells := strings.Split(line, "\t")
		rows = append(rows, cells)
		for k, cell := range cells {
			if len(cells) == 1 {
				break
			}
			if k == len(widths) {
				widths = append(widths, 0)
			}
			widths[k] = max(widths[k], columns(cell))
		}
	}
	keep, start := 0, 0 // the columns that stay in the row, and where the next one starts
	for keep < len(widths) && (keep == 0 || start+widths[keep] <= width ||
		keep == len(widths)-1 && start+minLastColumn <= width) {
		start += widths[keep] + 2
		keep++
	}
	var out, header []string
	for _, cells := range rows {
		if len(cells) == 1 {
			out = append(out, Wrap(cells[0], width)...)
			continue
		}
		last, left := min(keep, len(cells))-1, ""
		for k, cell := range cells[:last] {
			left += cell + strings.Repeat(" ", widths[k]+2-columns(cell))
		}
		for _, line := range fill(cells[last], width-columns(left), 0) {
			out = append(out, strings.TrimRight(left+line, " "))
			left = strings.Repeat(" ", columns(left))
		}
		if all := strings.Join(cells, ""); header == nil && all == strings.ToUpper(all) {
			header = cells
			continue
		}
		for k := last + 1; k < len(cells); k++ {
			name := ""
			if k < len(header) {
				name = strings.ToLower(header[k]) + ": "
			}
			if cells[k] != "" && cells[k] != "-" {
				out = append(out, fill("    "+name+cells[k], width, 6)...)
			}
		}
	}
	return strings.Join(out, "\n")
}
