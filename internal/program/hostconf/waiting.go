package hostconf

import (
	"maps"
	"slices"

	"quorate/cluster"
	"quorate/config"
)

func waitingFiles(director string) (from, to string) {
	return "waiting/" + director + ".from", "waiting/" + director + ".to"
}

// Waiting returns the edits of the directors that wait in a generation.
func Waiting(g cluster.Generation, directors []string) (edits []config.FileEdit) {
	for _, d := range directors {
		if from, to := waitingFiles(d); g.Files[to] != "" {
			edits = append(edits, config.FileEdit{Director: d, From: g.Files[from], To: g.Files[to]})
		}
	}
	return edits
}

// WithWaiting returns files in which edits wait, and no other edit of the directors.
func WithWaiting(files config.Files, directors []string, edits []config.FileEdit) config.Files {
	files = maps.Clone(files)
	for _, d := range directors {
		from, to := waitingFiles(d)
		delete(files, from)
		delete(files, to)
	}
	for _, e := range edits {
		from, to := waitingFiles(e.Director)
		files[from], files[to] = e.From, e.To
	}
	return files
}

// Lacking returns the directors that have none of the edits.
func Lacking(directors []string, edits []config.FileEdit) []string {
	return slices.DeleteFunc(slices.Clone(directors), func(d string) bool {
		return slices.ContainsFunc(edits, func(e config.FileEdit) bool { return e.Director == d })
	})
}

// Contains reports whether a generation has all changes of an edit.
func Contains(g cluster.Generation, e config.FileEdit) bool {
	text, found := config.MergeEdits(Main, []string{e.Director}, g.Main, g.Files, e)
	return text == "" && !found.HasErrors()
}

// StagedEdit returns the edit that is staged on a director.
func (r *Record) StagedEdit(director string) config.FileEdit {
	return config.FileEdit{Director: director, From: r.Applied, To: r.Staged}
}
