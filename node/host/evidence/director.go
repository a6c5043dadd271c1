package evidence

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// ScrubberOf knows the secrets of all configurations that this director has.
func ScrubberOf(gens *generations.Dir, more ...config.Files) *Scrubber {
	if gens != nil {
		numbers, _ := gens.List() // one that cannot be read has no secrets that anybody knows
		if local, _ := gens.LocalConfig(); local != nil {
			more = append(more, local.Content.Files)
		}
		for _, n := range numbers {
			if g, err := gens.Load(n); err == nil {
				more = append(more, g.Files)
			}
		}
	}
	return NewScrubber(more...)
}

// recorded are the files of a state directory that have no keys.
var recorded = []string{"node.json", "roster.json", "transitions.journal", "events.journal",
	"generations/active",
	"generations/neighbours.json"}

// Records reads what a director has on its disk, for when its clusterd cannot be asked: the last
// two configurations without their secrets, journals, members.
func Records(stateDir string, gens *generations.Dir) (out []Piece) {
	for _, name := range recorded {
		b, err := statedir.ReadFile(stateDir, name)
		p := Piece{Name: "state/" + name, About: "in " + stateDir,
			Lines: strings.Split(strings.TrimSpace(string(b)), "\n")}
		if err != nil {
			p.Lines, p.Missing = nil, err.Error()
		}
		out = append(out, p)
	}
	numbers, _ := gens.List()
	for _, n := range numbers[max(0, len(numbers)-2):] {
		g, err := gens.Load(n)
		p := Piece{Name: fmt.Sprintf("state/generation-%d.conf", n),
			About: g.Time.UTC().Format(time.RFC3339) + " by " + g.Author}
		if err != nil {
			p.Missing = err.Error()
		}
		masked := config.MaskSecrets(g.Files)
		for _, name := range slices.Sorted(maps.Keys(masked)) {
			p.Lines = append(append(p.Lines, "# ---- "+name), strings.Split(masked[name], "\n")...)
		}
		out = append(out, p)
	}
	return out
}
