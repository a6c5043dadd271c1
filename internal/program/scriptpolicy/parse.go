package scriptpolicy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"quorate/internal/base/textfile"
	"quorate/internal/base/userfile"
	"quorate/node"
)

// rules is a parsed policy file.
type rules struct {
	run    [][]string // paths are resolved, directories end with a slash
	exact  []command
	users  []string // UIDs; unknown users are left out
	groups []string // GIDs that any user may have
	write  []string
	read   []string // empty: everything may be read
	socket []string // group and role
	// connect lists the allowed webhook hosts, with or without a port. See Connects.
	connect []string
	faults  map[string]node.Condition // see Faults

	lookups []func() // fill in run, exact, users, groups, write and read
	resolve sync.Once
}

func parseFile(path string) (*rules, error) {
	b, err := userfile.Setting.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && os.Geteuid() == 0 {
		err = Trusted(path)
	}
	if err != nil {
		return nil, unusable{path, err}
	}
	r := &rules{faults: map[string]node.Condition{}}
	n := 0
	for line := range strings.Lines(textfile.Text(b)) {
		n++
		text, _, _ := strings.Cut(line, "#")
		words, remedy := strings.Fields(text), ""
		if start := exactLine.FindString(line); start != "" {
			remedy = r.addExact(line[len(start):])
		} else if len(words) > 0 {
			remedy = r.add(words)
		}
		if remedy != "" && len(r.faults) < maxFaults {
			at := fmt.Sprintf("%s line %d", path, n)
			text = MaskLine(text)
			r.faults[at] = node.Condition{Text: fmt.Sprintf("%s is invalid and allows nothing: %q",
				at, text[:min(len(text), 200)]),
				Todo: "as root, " + remedy}
		}
	}
	return r, nil
}

// maxFaults limits the invalid lines reported for one file.
const maxFaults = 10

// matchNothing matches no path and no host. It keeps a list non-empty, since an empty list allows
// everything.
const matchNothing = "#"

const replaceWith = "replace the line with: "

// add parses one line. If the line is invalid, it returns how to correct it.
func (r *rules) add(words []string) (remedy string) {
	form, known := map[string]string{"run": "run /PROGRAM or run /DIRECTORY/", "user": "user NAME",
		"group": "group NAME", "write": "write /FILE or write /DIRECTORY/",
		"read": "read /FILE or read /DIRECTORY/", "connect": "connect HOST or connect HOST:PORT",
		"socket": "socket GROUP ROLE, where ROLE is viewer, operator or admin"}[words[0]]
	form = replaceWith + form
	// Fail closed: a mistyped line may have been the only read or connect rule.
	if words[0] == "read" || !known {
		r.read = append(r.read, matchNothing)
	}
	if words[0] == "connect" || !known {
		r.connect = append(r.connect, matchNothing)
	}
	switch {
	case !known:
		return `start the line with "run", "user", "group", "write", "read", "connect" or "socket"`
	case len(words) == 1:
		return form
	}
	switch words[0] {
	case "run", "write", "read":
		if words[0] != "run" && len(words) > 2 {
			return form
		}
		return r.addPath(words)
	case "user":
		r.lookups = append(r.lookups, func() { r.addUsers(words[1:]) })
	case "group":
		r.lookups = append(r.lookups, func() { r.addGroups(words[1:]) })
	case "socket":
		if len(words) != 3 || !slices.Contains([]string{"viewer", "operator", "admin"}, words[2]) {
			return form
		}
		r.socket = words[1:]
	case "connect":
		if len(words) != 2 || strings.ContainsAny(words[1], "/*@") {
			return form
		}
		r.connect = append(r.connect, strings.ToLower(words[1]))
	}
	return ""
}

func (r *rules) addUsers(names []string) {
	for _, name := range names {
		u, err := user.Lookup(name)
		if err != nil {
			u, err = user.LookupId(name)
		}
		if err == nil {
			r.users = append(r.users, u.Uid)
		}
	}
}

func (r *rules) addGroups(names []string) {
	for _, name := range names {
		g, err := user.LookupGroup(name)
		if err != nil {
			g, err = user.LookupGroupId(name)
		}
		if err == nil {
			r.groups = append(r.groups, g.Gid)
		}
	}
}

func (r *rules) addPath(words []string) (remedy string) {
	word, given := words[0], words[1]
	dir := strings.HasSuffix(given, "/")
	st, err := os.Stat(given)
	switch {
	case !filepath.IsAbs(given):
		return "replace " + given + " with /" + given + ", if that is the correct path"
	case strings.Contains(given, "*"):
		return `remove the wildcard: list each file on its own line, or name the directory with a ` +
			`trailing "/"`
	case !dir && err == nil && st.IsDir():
		return replaceWith + word + " " + given + "/"
	}
	r.lookups = append(r.lookups, func() { r.addResolved(words) })
	return ""
}

func (r *rules) addResolved(words []string) {
	word, given := words[0], words[1]
	path := resolved(given)
	if strings.HasSuffix(given, "/") {
		path = directory(given)
	}
	switch word {
	case "write":
		r.write = append(r.write, path)
	case "read":
		r.read = append(r.read, path)
	default:
		if strings.Join(words[1:], " ") == "/usr/bin/dig *" { // the default of an earlier release
			words = []string{"run", given, "+", "*"}
		}
		r.run = append(r.run, append([]string{path}, words[2:]...))
	}
}
