package hostconf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/cluster"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/program/dropin"
)

// Part returns a director's part of a generation as a File.Text. Its cluster block is that of own, the director's
// present File.Text, because the generation's block belongs to all directors.
func Part(g cluster.Generation, director, own string) string {
	apply := func(text string, e config.FileEdit) string {
		e.Director = director
		edited, _ := config.MergeEdits(Main, []string{director}, Main, config.Files{Main: text}, e)
		return cmp.Or(edited, text)
	}
	whole, _ := config.Merge(Main, []string{director}, map[string]string{director: g.Main},
		func(string) config.Source { return config.Files(g.Files) })
	// A replacement keeps the cluster block. The result needs one statement, because no text means no change.
	const filler = "static_rules {\n}\n"
	clusterBlock := apply(whole, config.FileEdit{To: filler, Replace: true})
	part := apply(whole, config.FileEdit{From: clusterBlock, To: filler})
	if own == "" {
		return part
	}
	return apply(own, config.FileEdit{To: part, Replace: true})
}

// Differences returns the changes from a director's File.Text to its part of a generation, apart from the cluster
// block. They contain no secrets. A generation without files has none.
func Differences(g cluster.Generation, director, text string) []diff.Change {
	if g.Files == nil {
		return nil
	}
	own := config.Options{ConfigID: director}
	runs, _ := config.Parse(g.Main, config.Files(g.Files), own)
	file, _ := config.Parse(Main, config.Files{Main: text}, own)
	file.Cluster = runs.Cluster
	return diff.Of(file, runs)
}

// Summary names the first changes, without their values.
func Summary(changes []diff.Change) string {
	const named = 2
	var names []string
	for _, c := range changes {
		name := c.Object
		if c.Field != "" {
			name = c.Field + " of " + name
		}
		if len(names) == named {
			return fmt.Sprintf("%s and %d more", strings.Join(names, "; "), len(changes)-named)
		}
		names = append(names, name)
	}
	return strings.Join(names, "; ")
}

// ReloadCommand returns the command that reloads a file.
func ReloadCommand(path string, flags ...string) string {
	words := slices.Concat([]string{"clusterctl", "reload"}, flags)
	if path != dropin.ConfigFile {
		words = append(words, path)
	}
	return shellescape.QuoteCommand(words)
}

// Remedy says how to make a file and the cluster agree, in either direction.
func Remedy(path string) string {
	return "to update the file: " + ReloadCommand(path, "--from-cluster") + "; to apply the whole file instead: " +
		ReloadCommand(path, "--force")
}
