package real

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"

	"quorate/sim/scenario"
)

// fileLine finds the path in a track_file block.
var fileLine = regexp.MustCompile(`(?s)(track_file\s+(\S+)\s*\{[^}]*?\bfile\s+)("[^"]*"|\S+)`)

// ownFiles puts a file of this run in the place of every track_file: what a scenario says must
// not depend on this host.
func (h *host) ownFiles(text string) (string, error) {
	var errs []error
	text = fileLine.ReplaceAllStringFunc(text, func(m string) string {
		parts := fileLine.FindStringSubmatch(m)
		path := filepath.Join(h.s.p.Dir, h.name+"-"+parts[2]+".number")
		if _, known := h.files[parts[2]]; !known {
			h.files[parts[2]] = path
			errs = append(errs, h.Write(path, []byte("0\n"), 0o644))
		}
		return parts[1] + `"` + path + `"`
	})
	return text, errors.Join(errs...)
}

func (s *session) Track(c scenario.Track) error {
	h, err := s.host(c.Node)
	if err != nil {
		return err
	}
	if c.Count >= 0 {
		return scenario.Cannot("tracked processes are not started on real kernels")
	}
	file, ok := h.files[c.Name]
	if !ok {
		return fmt.Errorf("%s has no track_file %s", h.name, c.Name)
	}
	return h.Write(file, fmt.Appendln(nil, c.Number), 0o644)
}
