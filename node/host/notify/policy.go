package notify

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/internal/nowait"
	"quorate/internal/textfile"
	"quorate/node"
)

// Policy is the file in which root of this host says what a configuration that was pushed may run
// and write here. Whoever pushes would be root on every director without it. If there is no such
// file, or no Policy, everything is allowed.
type Policy struct {
	path string

	mu    sync.Mutex
	rules *policyRules
	err   error
	until time.Time // the file is looked at again
	is    nowait.Version
	old   time.Time // it is read again, though it is the same
}

// How long a look at the file counts, as ten thousand checks ask ten thousand times, and how long
// what was read in it, since users and links that it names may change.
const (
	policyRest = time.Second
	policyAge  = 10 * time.Second
)

// NewPolicy is for the file at path.
func NewPolicy(path string) *Policy { return &Policy{path: path} }

func (p *Policy) String() string { return p.path }

// DefaultPolicy is what a new cluster begins with: an ordinary keepalived.conf passes.
const DefaultPolicy = `# What pushed configurations may do on this host, and who may use its control socket.
# Only root writes this file. Changes apply to this host within a second. Without this file there are no
# limits, so anyone who can push effectively has root on every director.

# Programs that may be run. A line takes one of three forms:
#   run /DIRECTORY/        any program in the directory, with any arguments
#   run /PROGRAM           this program, with any arguments
#   run /PROGRAM ARGS...   this program, with matching arguments only
# In ARGS, * matches one word without spaces or quotes, and a final * matches all remaining words.
# It never matches an option (a word that starts with - or +). A + as the first argument allows
# options such as +short and +time=1. Files that test examines must be readable (see "read" below).
run /etc/keepalived/
run /etc/quorate/scripts/
run /usr/lib/keepalived/
run /usr/libexec/keepalived/
run /usr/bin/killall -0 *
run /usr/bin/pkill -0 *
run /usr/bin/pgrep *
run /usr/bin/pgrep -x *
run /usr/bin/pidof *
run /usr/bin/pidof -x *
run /usr/bin/systemctl is-active *
run /usr/bin/systemctl is-active --quiet *
run /usr/bin/logger -t *
run /usr/bin/ping -c * *
run /usr/bin/ping -c * -W * *
run /usr/bin/nc -z *
run /usr/bin/dig + *
run /usr/bin/echo
run /usr/bin/test
run /usr/bin/true
run /usr/bin/false
run /usr/bin/bash -c </dev/tcp/*
run /usr/bin/timeout * /usr/bin/bash -c </dev/tcp/*
run /usr/bin/timeout * /bin/bash -c </dev/tcp/*

# Users that scripts may run as, with their own groups. To allow another group, add "group NAME".
user root keepalived_script nobody

# Where notify_fifo may create pipes, and where track_file may write its init_file.
write /run/keepalived/
write /etc/keepalived/state/

# Additional files and directories that track_file, the SSL block and file tests in scripts may read.
# If there is no "read" line, every file on this host may be read.
read /etc/keepalived/
read /etc/ssl/certs/

# Allowed webhook destinations, such as "connect hooks.slack.com" or "connect 127.0.0.1:9093". If there
# is no "connect" line, every destination is allowed except this host and cloud metadata addresses.

# Only root can use the control socket. A line like this gives a role to a group (docs/security.md):
# socket adm viewer
`

// policyRules is what such a file says.
type policyRules struct {
	run    [][]string // paths are resolved, directories end with a slash
	users  []string   // numbers; those that this host does not have are left out
	groups []string   // likewise, of any user
	write  []string
	read   []string // none: everything
	socket []string // group and role
	// connect are hosts to which messages may go, with or without a port; none: see Connects
	connect []string
	faults  map[string]node.Condition // see Faults

	lookups []func() // fill in run, users, groups, write and read
	resolve sync.Once
}

// Refresh has the next question look at the file again. A script edits it and pushes at once.
func (p *Policy) Refresh() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until = time.Time{}
}

// read returns nil if there are no rules.
func (p *Policy) read() (*policyRules, error) {
	r, err := p.outline()
	if r != nil {
		r.resolve.Do(func() {
			for _, f := range r.lookups {
				f()
			}
		})
	}
	return r, err
}

// outline is read without the rules that need paths and names looked up. That is most of the cost,
// and an idle director only asks for the faults and the socket.
func (p *Policy) outline() (*policyRules, error) {
	if p == nil {
		return nil, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.After(p.until) {
		is := nowait.VersionOf(p.path)
		if p.err != nil || now.After(p.old) || is != p.is {
			p.rules, p.err = readPolicy(p.path)
			p.is, p.old = is, now.Add(policyAge)
		}
		p.until = now.Add(policyRest)
	}
	return p.rules, p.err
}

// readSmall waits for no writer of a pipe, and comes to an end: somebody else may have put
// something where a policy is looked for.
func readSmall(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(io.LimitReader(f, 1<<20))
}

func readPolicy(path string) (*policyRules, error) {
	b, err := readSmall(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && os.Geteuid() == 0 {
		err = Trusted(path)
	}
	if err != nil {
		return nil, fmt.Errorf("%s%s%w", path, node.PolicyBroken, err)
	}
	r := &policyRules{faults: map[string]node.Condition{}}
	n := 0
	for line := range strings.Lines(textfile.Text(b)) {
		n++
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if better := r.add(words); better != "" && len(r.faults) < maxFaults {
			at := fmt.Sprintf("%s line %d", path, n)
			text := strings.Join(words, " ")
			r.faults[at] = node.Condition{Text: fmt.Sprintf("%s is invalid and allows nothing: %q",
				at, text[:min(len(text), 200)]),
				Todo: "as root, replace the line with: " + better}
		}
	}
	return r, nil
}

// maxFaults bounds what is said of one file.
const maxFaults = 10

// nowhere is no path and no host. A list with it has a line, so that not everything is allowed.
const nowhere = "#"

// add takes a line, which may only allow something. It returns what to write instead of one that
// does not.
func (r *policyRules) add(words []string) (better string) {
	form, known := map[string]string{"run": "run /PROGRAM or run /DIRECTORY/", "user": "user NAME",
		"group": "group NAME", "write": "write /FILE or write /DIRECTORY/",
		"read": "read /FILE or read /DIRECTORY/", "connect": "connect HOST or connect HOST:PORT",
		"socket": "socket GROUP ROLE, where ROLE is viewer, operator or admin"}[words[0]]
	// A mistyped line may have been the only one of these.
	if words[0] == "read" || !known {
		r.read = append(r.read, nowhere)
	}
	if words[0] == "connect" || !known {
		r.connect = append(r.connect, nowhere)
	}
	switch {
	case !known:
		return "a line that starts with \"run\", \"user\", \"group\", \"write\", \"read\", \"connect\" or " +
			"\"socket\""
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

func (r *policyRules) addUsers(names []string) {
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

func (r *policyRules) addGroups(names []string) {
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

func (r *policyRules) addPath(words []string) (better string) {
	word, given := words[0], words[1]
	dir := strings.HasSuffix(given, "/")
	st, err := os.Stat(given)
	switch {
	case !filepath.IsAbs(given):
		return strings.Join(append([]string{word, "/" + given}, words[2:]...), " ") +
			", if that is the correct path"
	case strings.Contains(given, "*"):
		return "a line for each file, or one line for the whole directory with / at the end of its path"
	case !dir && err == nil && st.IsDir():
		return word + " " + given + "/"
	}
	r.lookups = append(r.lookups, func() { r.addResolved(words) })
	return ""
}

func (r *policyRules) addResolved(words []string) {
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
		if strings.Join(words[1:], " ") == "/usr/bin/dig *" { // as new clusters had it once
			words = []string{"run", given, "+", "*"}
		}
		r.run = append(r.run, append([]string{path}, words[2:]...))
	}
}

// Faults are the lines that allow nothing, though somebody wrote them to, by where they are.
func (p *Policy) Faults() map[string]node.Condition {
	r, err := p.outline()
	if err != nil {
		return map[string]node.Condition{p.path: {Text: err.Error(), Todo: node.PolicyLine(err.Error())}}
	}
	if r == nil {
		return nil
	}
	return r.faults
}

// Forbidden is why a pushed configuration does not get what it wants.
type Forbidden struct {
	What string // it may not do
	Line string // of the policy that would allow it; empty: that would allow everything
	By   string // the policy's path
}

// shown is a command as viewers of the status and readers of the log may see it.
func shown(argv []string) string {
	return strings.Join(config.Command{Argv: argv}.Masked().Argv, " ")
}

func (e *Forbidden) Error() string {
	return fmt.Sprintf("%s does not let pushed configurations %s", e.By, e.What)
}

// Admit says whether a command may be run with the words that are appended to it, and returns all
// of that with the path that was judged. cred is whom it runs as; nil: who we are.
func (p *Policy) Admit(argv, extra []string, cred *syscall.Credential) ([]string, error) {
	argv = slices.Concat(argv, extra)
	r, err := p.read()
	if r == nil || err != nil {
		return argv, err
	}
	if name, ok := r.mayBe(cred); !ok {
		return nil, &Forbidden{"run scripts as " + name, "user " + name, p.path}
	}
	if name, ok := r.mayJoin(cred); !ok {
		return nil, &Forbidden{"run scripts with the group " + name, "group " + name, p.path}
	}
	if file, opens := strings.CutPrefix(argv[0], "<"); opens {
		if at := resolved(file); strings.HasPrefix(at, "/dev/") && !portTest.MatchString(at) {
			return nil, &Forbidden{"open " + file, "", p.path}
		} else if !portTest.MatchString(at) {
			return argv, p.Reads(file)
		}
		return argv, nil
	}
	path := argv[0]
	found, err := exec.LookPath(path)
	switch {
	case err == nil:
		path = found
	case errors.Is(err, exec.ErrNotFound) && !strings.Contains(path, "/"):
		return argv, nil // nothing runs, and no line for it would be one: "[[ -f /x ]]"
	}
	argv[0] = resolved(path)
	program := argv[0]
	if !r.allows(argv) {
		// bash /etc/keepalived/check.sh is as good as the script
		reads := readers.MatchString(argv[0])
		switch {
		case !reads:
			line := r.lacks(argv, len(argv)-len(extra))
			return nil, &Forbidden{"run " + shown(argv), line, p.path}
		case len(argv) < 2 || !filepath.IsAbs(argv[1]):
			return nil, &Forbidden{"run " + shown(argv), "", p.path}
		}
		argv[1] = resolved(argv[1])
		program = argv[1]
		if st, err := os.Stat(program); !r.allows(argv[1:]) || err == nil && st.Mode()&0o111 == 0 {
			return nil, &Forbidden{"run " + program, "run " + program + " (and: chmod +x " +
				shellescape.Quote(program) + ")", p.path}
		}
		if !writtenFor(argv[0], program) {
			return nil, fmt.Errorf("a pushed configuration may not run %s with the interpreter %s, because "+
				"the script's first line is not #!%s",
				program, argv[0], argv[0])
		}
	}
	if filepath.Base(argv[0]) == "test" { // its status would tell of any file
		for _, w := range argv[1:] {
			if strings.Contains(w, "/") {
				if err := p.Reads(filepath.Join("/", w)); err != nil {
					return nil, err
				}
			}
		}
	}
	if os.Geteuid() == 0 && (cred == nil || cred.Uid == 0) {
		if err := Trusted(program); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("a pushed configuration may not run this script as root: %w", err)
		}
	}
	return argv, nil
}

var (
	portTest = regexp.MustCompile(`^/dev/(tcp|udp)/[\w.:-]+/\w+$`)
	readers  = regexp.MustCompile(`^/usr/bin/((ba|da|k|z)?sh|python[0-9.]*|perl|ruby)$`)
	shells   = regexp.MustCompile(`^(ba|da|k|z)?sh$`)
	// plainOption names no file
	plainOption = regexp.MustCompile(`^\+[a-z]+(=[0-9]+)?$`)
	harmless    = regexp.MustCompile(`^[\w.:/@%+,-]+$`)
)

// writtenFor says whether a script is in the language of an interpreter. Another one would show the
// script's text, which may be secret, in what it complains of.
func writtenFor(interpreter, script string) bool {
	line, err := hashBang(script)
	if errors.Is(err, fs.ErrNotExist) {
		return true // others say so
	}
	language := func(program string) string {
		if program = filepath.Base(program); shells.MatchString(program) {
			return "sh"
		}
		return strings.TrimRight(program, "0123456789.")
	}
	if len(line) > 0 && filepath.Base(line[0]) == "env" {
		line = slices.DeleteFunc(line[1:],
			func(w string) bool { return w[0] == '-' || strings.Contains(w, "=") })
	} else if len(line) == 0 {
		line = []string{"sh"} // as when it is run by itself
	}
	return err == nil && len(line) > 0 && language(line[0]) == language(interpreter)
}

// resolved is a path whose directories are no symbolic links: /bin/sh is /usr/bin/sh.
func resolved(path string) string {
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, filepath.Base(path))
}

// directory is where a directory lies, with a slash at the end.
func directory(d string) string {
	real, err := filepath.EvalSymlinks(d)
	if err != nil {
		real = filepath.Clean(d)
	}
	return strings.TrimSuffix(real, "/") + "/"
}

// lacks is the line that would allow a command, of which the first told words are in the file. If
// root has named arguments for the program it has no others than these. Empty: no line can.
func (r *policyRules) lacks(argv []string, told int) string {
	if !slices.ContainsFunc(r.run, func(rule []string) bool { return rule[0] == argv[0] }) {
		return "run " + argv[0]
	}
	rule := slices.Clone(argv[:told])
	if slices.ContainsFunc(rule, func(w string) bool {
		return strings.ContainsAny(w, " \t\n#*") || w == ""
	}) {
		return ""
	}
	if told < len(argv) {
		rule = append(rule, "*")
	}
	if shown(rule) != strings.Join(rule, " ") || !fits(rule[1:], argv[1:]) {
		return ""
	}
	return "run " + strings.Join(rule, " ")
}

func (r *policyRules) allows(argv []string) bool {
	return slices.ContainsFunc(r.run, func(rule []string) bool {
		if strings.HasSuffix(rule[0], "/") {
			return strings.HasPrefix(argv[0], rule[0])
		}
		return rule[0] == argv[0] && (len(rule) == 1 || fits(rule[1:], argv[1:]))
	})
}

// isOption also knows those of dig: +tls-keyfile=FILE.
func isOption(word string) bool { return word != "" && strings.ContainsRune("-+", rune(word[0])) }

// fits compares arguments with those that a rule allows.
func fits(rule, args []string) bool {
	if len(rule) > 0 && rule[0] == "+" {
		rule, args = rule[1:], slices.DeleteFunc(slices.Clone(args), plainOption.MatchString)
	}
	for k, want := range rule {
		if want == "*" && k == len(rule)-1 {
			return len(args) > k && !slices.ContainsFunc(args[k:], isOption)
		}
		before, after, star := strings.Cut(want, "*")
		switch {
		case k >= len(args):
			return false
		case !star && args[k] != want:
			return false
		case star:
			middle, ok := strings.CutPrefix(args[k], before)
			middle, ok2 := strings.CutSuffix(middle, after)
			if !ok || !ok2 || !harmless.MatchString(middle) || strings.Contains(middle, "..") ||
				before == "" && isOption(middle) {
				return false
			}
		}
	}
	return len(args) == len(rule)
}

// mayBe names the user of cred, and says whether pushed configurations may use it.
func (r *policyRules) mayBe(cred *syscall.Credential) (name string, ok bool) {
	uid := os.Geteuid()
	if cred != nil {
		uid = int(cred.Uid)
	}
	name = strconv.Itoa(uid)
	if cred == nil && uid != 0 || slices.Contains(r.users, name) {
		return name, true
	}
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	return name, false
}

// mayJoin names the group of cred, and says whether pushed configurations may use it: one that its
// user is in, or that the policy names.
func (r *policyRules) mayJoin(cred *syscall.Credential) (name string, ok bool) {
	if cred == nil || cred.Uid == 0 {
		return "", true // root needs no group
	}
	name = strconv.Itoa(int(cred.Gid))
	if slices.Contains(r.groups, name) {
		return name, true
	}
	if u, err := user.LookupId(strconv.Itoa(int(cred.Uid))); err == nil {
		own, _ := u.GroupIds()
		if u.Gid == name || slices.Contains(own, name) {
			return name, true
		}
	}
	if g, err := user.LookupGroupId(name); err == nil {
		name = g.Name
	}
	return name, false
}

// Writes says whether a pushed configuration may have that file made or written, and returns the
// path that was judged.
func (p *Policy) Writes(path string) (string, error) {
	r, err := p.read()
	if r == nil || err != nil {
		return path, err
	}
	if at := resolved(path); slices.ContainsFunc(r.write,
		func(allowed string) bool {
			return at == allowed || strings.HasSuffix(allowed, "/") && strings.HasPrefix(at, allowed)
		}) {
		return at, nil
	}
	return "", &Forbidden{"write " + path, "write " + path, p.path} // not its directory, which may have scripts
}

// Reads says whether a pushed configuration may have that file read. What it says of one could
// otherwise be seen in the status, or told to a server of whoever has pushed.
func (p *Policy) Reads(path string) error {
	r, err := p.read()
	if r == nil || err != nil || len(r.read) == 0 {
		return err
	}
	at := resolved(path)
	if st, err := os.Lstat(at); err == nil && st.Mode()&fs.ModeSymlink != 0 {
		// Where root has made the link, it says so as well as a line would.
		if sys, ok := st.Sys().(*syscall.Stat_t); ok && sys.Uid != 0 {
			if at, err = filepath.EvalSymlinks(at); err != nil {
				return err
			}
		}
	}
	for _, rule := range slices.Concat(r.read, r.write) {
		if at == rule || strings.HasSuffix(rule, "/") && strings.HasPrefix(at, rule) {
			return nil
		}
	}
	return &Forbidden{"read " + path, "read " + path, p.path}
}

// Socket is the group that may use the control socket besides root, and the role that it has there.
func (p *Policy) Socket() (group, role string, err error) {
	r, err := p.outline()
	if r == nil || len(r.socket) == 0 {
		return "", "", err
	}
	return r.socket[0], r.socket[1], nil
}
