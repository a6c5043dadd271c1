package scriptpolicy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
)

// commandFree are the keywords of a policy whose lines have no command. A mistyped keyword may have one.
var commandFree = []string{"user", "group", "write", "read", "connect", "socket"}

// MaskLine returns a line of a policy with asterisks in place of a command's arguments.
func MaskLine(line string) string {
	words, program := strings.Fields(line), 1
	if exactLine.MatchString(line) {
		program = 2
	}
	if len(words) <= program || slices.Contains(commandFree, words[0]) {
		return strings.Join(words, " ")
	}
	end := len(words)
	if end > program+1 && words[end-1] == appendMark {
		end--
	}
	return strings.Join(slices.Concat(words[:program], config.Command{Argv: words[program:end]}.Masked().Argv,
		words[end:]), " ")
}

// forbidCommand returns the error for a command whose last words were appended by the daemon. note is for the comment
// of the suggested line.
func (p *Policy) forbidCommand(argv []string, appended int, note string) *Forbidden {
	shown := config.Command{Argv: argv[:len(argv)-appended]}.Masked().Argv
	f := &Forbidden{What: "run " + strings.Join(shown, " "), By: p.path, exact: suggest(argv, appended)}
	if f.exact == "" {
		return f
	}
	if f.Line = MaskLine(f.exact); f.Line != f.exact {
		f.Line += " # with the command's arguments in place of the asterisks"
		if exactLine.MatchString(f.exact) {
			f.Line += ", each in double quotes"
		}
	}
	f.Line, f.exact = f.Line+note, f.exact+note
	return f
}

// Admit checks whether argv may run with the extra arguments, as cred (nil: the current user). It
// returns the full command line with the resolved path that was checked.
func (p *Policy) Admit(argv, extra []string, cred *syscall.Credential) ([]string, error) {
	argv = slices.Concat(argv, extra)
	r, err := p.read()
	if r == nil || err != nil {
		return argv, err
	}
	if name, ok := r.allowsUser(cred); !ok {
		return nil, &Forbidden{What: "run scripts as " + name, Line: "user " + name, By: p.path}
	}
	if name, ok := r.allowsGroup(cred); !ok {
		return nil, &Forbidden{What: "run scripts with the group " + name, Line: "group " + name, By: p.path}
	}
	if file, opens := strings.CutPrefix(argv[0], "<"); opens {
		if at := resolved(file); strings.HasPrefix(at, "/dev/") && !portTest.MatchString(at) {
			return nil, &Forbidden{What: "open " + file, By: p.path}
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
		return argv, nil // not a program, such as "[[ -f /x ]]": it fails to start anyway
	}
	argv[0] = resolved(path)
	program := argv[0]
	if !r.allows(argv, len(extra)) {
		// "bash /etc/keepalived/check.sh" is allowed if the script is.
		if !interpreters.MatchString(argv[0]) || len(argv)-len(extra) < 2 || !filepath.IsAbs(argv[1]) {
			return nil, p.forbidCommand(argv, len(extra), "")
		}
		argv[1] = resolved(argv[1])
		program = argv[1]
		if st, err := os.Stat(program); !r.allows(argv[1:], len(extra)) || err == nil && st.Mode()&0o111 == 0 {
			return nil, p.forbidCommand(argv[1:], len(extra),
				" # and run chmod +x "+shellescape.Quote(strings.ReplaceAll(program, "\n", "?")))
		}
		if !writtenFor(argv[0], program) {
			return nil, fmt.Errorf("the script policy forbids running %s with %s, because the script's #! "+
				"line does not name that interpreter. Change the command or the #! line so "+
				"that they match", program, path)
		}
	}
	if filepath.Base(argv[0]) == "test" { // its exit status could reveal any file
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
	portTest     = regexp.MustCompile(`^/dev/(tcp|udp)/[\w.:-]+/\w+$`)
	interpreters = regexp.MustCompile(`^/usr/bin/((ba|da|k|z)?sh|python[0-9.]*|perl|ruby)$`)
	shells       = regexp.MustCompile(`^(ba|da|k|z)?sh$`)
	// plainOption matches the options of dig that cannot name a file.
	plainOption = regexp.MustCompile(`^\+[a-z]+(=[0-9]+)?$`)
	harmless    = regexp.MustCompile(`^[\w.:/@%+,-]+$`)
)

// allows reports whether a line matches argv, whose last words were appended by the daemon.
func (r *rules) allows(argv []string, appended int) bool {
	return slices.ContainsFunc(r.exact, func(c command) bool { return c.matches(argv, appended) }) || slices.ContainsFunc(r.run, func(rule []string) bool {
		if strings.HasSuffix(rule[0], "/") {
			return strings.HasPrefix(argv[0], rule[0])
		}
		return rule[0] == argv[0] && (len(rule) == 1 || fits(rule[1:], argv[1:]))
	})
}

// isOption includes the options of dig, such as +tls-keyfile=FILE.
func isOption(word string) bool { return word != "" && strings.ContainsRune("-+", rune(word[0])) }

// fits reports whether args match a rule's argument patterns.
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

// allowsUser returns the name of cred's user, and whether scripts may run as that user.
func (r *rules) allowsUser(cred *syscall.Credential) (name string, ok bool) {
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

// allowsGroup returns the name of cred's group, and whether scripts may use it. The user must be a
// member, or the policy must name the group.
func (r *rules) allowsGroup(cred *syscall.Credential) (name string, ok bool) {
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

// Reveals reports whether a pusher may learn something about the content of a file that the admitted
// command argv names. That is so if the policy lets the file run as a program, or spells out the command.
func (p *Policy) Reveals(argv []string, file string) bool {
	r, err := p.read()
	if r == nil || err != nil {
		return err == nil
	}
	file = resolved(file)
	link, err := os.Lstat(file)
	if err != nil {
		return false
	}
	if sys, ok := link.Sys().(*syscall.Stat_t); link.Mode()&fs.ModeSymlink != 0 && (!ok || sys.Uid != 0) {
		return false // it may lead anywhere
	}
	spelled, runs := false, false
	note := func(rule []string) {
		spelled = spelled || len(rule) > 1 && slices.Equal(rule, argv)
		runs = runs || covers(rule[:1], file)
	}
	for _, rule := range r.run {
		note(rule)
		if len(rule) > 2 && rule[len(rule)-1] == "*" {
			note(rule[:len(rule)-1])
		}
	}
	for _, c := range r.exact {
		note(c.argv)
	}
	st, err := os.Stat(file)
	return spelled || runs && err == nil && st.Mode()&0o111 != 0
}
