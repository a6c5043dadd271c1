package manual

import "regexp"

// Lab is a part of a page whose commands run on hosts of their own.
type Lab struct {
	Name string // empty for the part before the first mark
	Text string
}

var labMark = regexp.MustCompile(`(?m)^<!-- lab ([a-z]+) -->$`)

// Labs splits a page at its marks. The texts add up to the page.
func Labs(page string) []Lab {
	labs, from := []Lab{{}}, 0
	for _, m := range labMark.FindAllStringSubmatchIndex(page, -1) {
		labs[len(labs)-1].Text = page[from:m[0]]
		labs, from = append(labs, Lab{Name: page[m[2]:m[3]]}), m[0]
	}
	labs[len(labs)-1].Text = page[from:]
	return labs
}
