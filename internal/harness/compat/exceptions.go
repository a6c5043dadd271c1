package compat

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// CheckExceptions returns an error unless the file of exceptions lists exactly the breaks. In the file, blank lines
// separate groups, and each group starts with a comment that gives its reason.
func CheckExceptions(file string, breaks []string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var errs []error
	listed, reason := list{}, false
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || line[0] == '#' {
			reason = strings.Trim(line, "# ") != ""
			continue
		}
		listed[line] = true
		if !reason {
			errs = append(errs, fmt.Errorf("%s:%d: no reason is given; put a comment above: %s", file, i+1, line))
		}
		if !slices.Contains(breaks, line) {
			errs = append(errs, fmt.Errorf("%s:%d: no longer needed; delete it: %s", file, i+1, line))
		}
	}
	var unlisted []string
	for _, line := range breaks {
		if !listed[line] {
			unlisted = append(unlisted, line)
		}
	}
	if len(unlisted) > 0 {
		errs = append(errs, fmt.Errorf("these break programs written against a release; restore them, or list them "+
			"with a reason in %s:\n%s", file, strings.Join(unlisted, "\n")))
	}
	return errors.Join(errs...)
}
