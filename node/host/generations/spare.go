package generations

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"quorate/node"
	"quorate/node/host/statedir"
)

// file describes a file of the directory. The pointer, the active generation, the orders, the
// neighbours and the advert keys have spare copies.
func (s *Dir) file(name string) statedir.Spared {
	state := cmp.Or(s.state, filepath.Dir(s.Path))
	below, _ := filepath.Rel(state, s.Path) // state is always a parent of Path
	return statedir.Spared{Dir: state, Name: filepath.Join(below, name),
		Check: func(b []byte) error { return intact(name, b) }}
}

func intact(name string, b []byte) (err error) {
	switch {
	case name == activeName:
		_, err = parseActive(name, b)
	case strings.HasPrefix(name, "gen-"):
		_, err = wholeValue(name, b)
	case name == advertKeys:
		var list []node.AdvertKeys
		if err = json.Unmarshal(b, &list); err == nil && len(list) == 0 {
			err = errors.New("no keys")
		} else if err == nil {
			err = list[0].Check()
		}
	default:
		err = json.Unmarshal(b, new([]struct{}))
	}
	return err
}

// writeBoth writes a file and its spare copy.
func (s *Dir) writeBoth(path string, b []byte) error {
	if err := s.write(path, b); err != nil {
		return err
	}
	statedir.WriteSpare(path, b, s.write)
	return nil
}

// dropSparesExcept deletes the spare copies of all generations but one.
func (s *Dir) dropSparesExcept(path string) {
	entries, _ := os.ReadDir(s.Path)
	for _, e := range entries {
		of, spare := strings.CutSuffix(e.Name(), statedir.SpareSuffix)
		if spare && strings.HasPrefix(of, "gen-") && of != filepath.Base(path) {
			_ = os.Remove(filepath.Join(s.Path, e.Name()))
		}
	}
}

// Repair restores damaged files from their spare copies and writes the copies that are missing. It
// returns a sentence for each damaged file. Nothing else may write to the directory meanwhile.
func (s *Dir) Repair() (reports []string) {
	names := []string{activeName, serverOrders, vipOrders, neighbours, advertKeys, localOverrides, localConfig}
	if n, err := s.ActiveNumber(); err == nil {
		names = append(names, filepath.Base(s.name(n)), filepath.Base(s.oldName(n)))
	}
	for _, name := range names {
		if report := s.file(name).Repair(s.write); report != "" {
			reports = append(reports, report)
		}
	}
	return reports
}
