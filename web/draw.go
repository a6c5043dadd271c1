package web

import (
	"crypto/sha256"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/api/overview"
)

// laneWidth is what the whole span measures in the picture of an address.
const laneWidth = 1000.0

// leastBar is the narrowest bar: a moment without an answer must be seen.
const leastBar = 4.0

// laneBars draws who had an address: a bar for each owner in its colour, what nobody answered in
// red, two owners striped.
func laneBars(spans []overview.Span) template.HTML {
	if len(spans) == 0 {
		return ""
	}
	begin, end := spans[0].From, spans[len(spans)-1].To
	all := end.Sub(begin).Seconds()
	if all <= 0 {
		return ""
	}
	var under, over strings.Builder
	for _, s := range spans {
		x := s.From.Sub(begin).Seconds() / all * laneWidth
		wide := s.To.Sub(s.From).Seconds() / all * laneWidth
		class, text, b := "", "", &under
		switch {
		case s.Unknown:
			class, text = "unknown", "no data"
		case s.Gap():
			class, text, b = "gap", "no owner for "+gapText(s.To.Sub(s.From)), &over
		case len(s.Owners) > 1:
			class, text, b = "two", "two owners: "+names(s.Owners), &over
		default:
			class, text = fmt.Sprintf("c%d", s.Owners[0].Colour), s.Owners[0].Name
		}
		if b == &over {
			wide = max(wide, leastBar)
		}
		fmt.Fprintf(b, `<rect class="%s" x="%.1f" width="%.1f" height="16"><title>%s</title></rect>`, class,
			min(x, laneWidth-wide), wide,
			template.HTMLEscapeString(fmt.Sprintf("%s, %s to %s", text, s.From.UTC().Format("15:04:05"),
				s.To.UTC().Format("15:04:05"))))
	}
	return template.HTML(under.String() + over.String()) // every text in it is escaped
}

func names(list []overview.Name) string {
	var out []string
	for _, n := range list {
		out = append(out, n.Name)
	}
	return strings.Join(out, " and ")
}

// opens are the attributes of a link to a panel, which is a page of its own without JavaScript.
func opens(page string, pairs ...any) template.HTMLAttr {
	q := url.Values{}
	for k := 0; k+1 < len(pairs); k += 2 {
		q.Set(fmt.Sprint(pairs[k]), fmt.Sprint(pairs[k+1]))
	}
	to := template.HTMLEscapeString(page + "?" + q.Encode())
	return template.HTMLAttr(fmt.Sprintf(`href="%[1]s" hx-get="%[1]s" hx-target="#panel"`, to))
}

// gapText is a short time as people say it: 0.14 s, 3.4 s, 2m.
func gapText(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%.2g s", max(d, 10*time.Millisecond).Seconds())
	}
	return d.Truncate(time.Second).String()
}

// tick is a label on the time axis of a lane.
type tick struct {
	Percent float64
	Label   string
}

// zooms are the spans that the lanes can show, in minutes.
var zooms = []int{60, 15, 5, 1}

// zoomOf reads the span from a request's query. It returns 0 for the default, and for an unknown one.
func zoomOf(q url.Values) time.Duration {
	if n, _ := strconv.Atoi(q.Get("minutes")); slices.Contains(zooms[1:], n) {
		return time.Duration(n) * time.Minute
	}
	return 0
}

// laneTicks marks five or six round times in the span before now.
func laneTicks(now time.Time, span time.Duration) (ticks []tick) {
	every, format := span/6, "15:04"
	if span%(6*time.Minute) != 0 {
		every = span / 5
	}
	if span <= time.Minute {
		every, format = span/4, "15:04:05"
	}
	begin := now.Add(-span)
	for t := begin.Truncate(every).Add(every); !t.After(now); t = t.Add(every) {
		ticks = append(ticks, tick{100 * t.Sub(begin).Seconds() / span.Seconds(), t.UTC().Format(format)})
	}
	return ticks
}

// byteCount formats bytes with three digits and a decimal prefix, like the graphs: 1.25 MB.
func byteCount(n uint64) string {
	value, units := float64(n), []string{"B", "kB", "MB", "GB", "TB", "PB", "EB"}
	for value >= 999.5 {
		value, units = value/1000, units[1:]
	}
	return fmt.Sprintf("%.3g %s", value, units[0])
}

// elementID derives an HTML id from names. An element with an id keeps its state and the keyboard focus
// when a live update moves it.
func elementID(names ...string) string {
	return fmt.Sprintf("e%.8x", sha256.Sum256([]byte(strings.Join(names, "\x00"))))
}
