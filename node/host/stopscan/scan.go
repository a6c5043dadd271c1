package stopscan

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"quorate/config"
)

// Limits of the search in one vrrp_script.
const (
	maxBytes    = 256 << 10 // of a file
	maxFiles    = 32
	maxDepth    = 4       // of scripts and sh -c within each other
	maxValue    = 1 << 10 // of a variable
	maxExpanded = 1 << 20 // bytes that come from variables
)

// maxScripts limits the commands of a configuration, in which every real server may have its own.
const maxScripts = 1000

// Code is the diagnostic code of a Stop.
const Code = "script-stops-keepalived"

// Remedy says what to do about a Stop.
const Remedy = failInstead + ", or install the package quorate-keepalived and start keepalived.service"

const failInstead = "make the script exit with a non-zero status instead (without a weight, that releases the VIPs)"

// InitScript is the Program of a Stop that runs keepalived's init script.
const InitScript = "its init script"

// Stop is a command that stops keepalived.
type Stop struct {
	Script  *config.Script // without a Name for a notify script or a MISC_CHECK
	At      config.Pos     // in a script file, or in the configuration if the command is there
	Program string         // such as systemctl; the arguments may be secret
}

// Text says what is wrong, without the name of the vrrp_script.
func (s Stop) Text() string {
	return fmt.Sprintf("%s:%d stops keepalived (with %s), which does not stop clusterd, so the VIPs would stay",
		s.At.File, s.At.Line, s.Program)
}

// Diagnostic returns the warning for the script line of the configuration.
func (s Stop) Diagnostic() config.Diagnostic {
	d := config.Diagnostic{Severity: config.Warning, Code: Code, Pos: s.Script.Command.Pos, Message: s.Text(), Hint: Remedy}
	if s.Script.Name != "" {
		d.Keyword, d.Message = "vrrp_script", "vrrp_script "+s.Script.Name+": "+d.Message
	} else {
		d.Hint = "install the package quorate-keepalived and start keepalived.service, or track a vrrp_script that " +
			"fails in this case"
	}
	if s.Program == InitScript {
		d.Hint = `write "systemctl stop keepalived" instead, which works with the package quorate-keepalived. ` +
			"Without that package, " + failInstead
	}
	return d
}

// Scripts returns all that Find must search: the tracked vrrp_script blocks, and the programs of other keywords.
func Scripts(tracked []*config.Script, programs []config.Program) []*config.Script {
	all := slices.Clone(tracked)
	for _, p := range programs {
		if p.Block != "vrrp_script" && len(all) < maxScripts {
			all = append(all, &config.Script{Command: p.Command})
		}
	}
	return all
}

// Locate returns the local path of a director's file, or "" if there is no copy of it.
type Locate func(path string) string

// Here is the Locate of the director itself.
func Here(path string) string { return path }

// Find returns the first Stop of each script. It follows the scripts that are called by absolute paths.
func Find(scripts []*config.Script, locate Locate) (found []Stop) {
	for _, script := range scripts {
		s := search{locate: locate, vars: map[string]string{}, seen: map[string]bool{}}
		if s.command(script.Command.Argv, "", script.Command.Pos, 0) {
			found = append(found, Stop{script, s.at, s.program})
		}
	}
	return found
}

// search is the state of Find for one script. Its methods report whether they found a Stop.
type search struct {
	locate   Locate
	vars     map[string]string
	expanded int
	seen     map[string]bool // files

	at      config.Pos
	program string
}

func (s *search) command(words []string, input string, at config.Pos, depth int) bool {
	if words = unwrap(words); len(words) == 0 || depth > maxDepth {
		return false
	}
	if stops(words, input) {
		s.at, s.program = at, path.Base(words[0])
		if s.program == "keepalived" {
			s.program = InitScript
		}
		return true
	}
	here := func(int) config.Pos { return at }
	switch program := path.Base(words[0]); {
	case program == "eval":
		return s.shell(strings.Join(words[1:], " "), here, depth+1)
	case isShell(program), isOneOf(program, ". source su"), isOtherLanguage(program):
		for i, w := range words[1:] {
			if option := words[i]; strings.HasPrefix(option, "-") && strings.HasSuffix(option, "c") {
				return s.shell(w, here, depth+1)
			} else if path.IsAbs(w) {
				return s.file(w, program, depth+1)
			}
		}
		return false
	}
	return s.file(words[0], "", depth+1)
}

func isShell(program string) bool { return isOneOf(program, "sh bash dash ash ksh zsh") }

func isOtherLanguage(program string) bool {
	return isOneOf(strings.TrimRight(program, "0123456789."), "python perl ruby")
}

func (s *search) shell(text string, at func(line int) config.Pos, depth int) bool {
	input := ""
	for _, c := range commands(text) {
		if c.after != "|" || len(input) > maxValue {
			input = ""
		}
		words := s.expand(c.words)
		if s.command(words, input, at(c.line), depth) {
			return true
		}
		input += strings.Join(words, " ") + " | "
		for i, w := range words {
			if name, value, ok := assignment(w); ok {
				s.vars[name] = value[:min(len(value), maxValue)]
			} else if w == "for" && len(words) > i+3 {
				s.vars[words[i+1]] = words[i+3][:min(len(words[i+3]), maxValue)]
			}
		}
	}
	return false
}

// expand substitutes the variables that the script has set so far.
func (s *search) expand(words []string) (out []string) {
	for _, w := range words {
		v := os.Expand(w, func(name string) string {
			if value, ok := s.vars[name]; ok && s.expanded < maxExpanded {
				s.expanded += len(value)
				return value
			}
			return "$" + name
		})
		if v != w && w[0] == '$' && !strings.ContainsAny(v, "(`") { // such as STOP="systemctl stop keepalived"
			out = append(out, strings.Fields(v)...)
		} else {
			out = append(out, v)
		}
	}
	return out
}

// file searches a script file. interpreter is "" if the file is run as a program.
func (s *search) file(name, interpreter string, depth int) bool {
	if !path.IsAbs(name) || s.seen[name] || len(s.seen) >= maxFiles {
		return false
	}
	s.seen[name] = true
	text := readScript(s.locate(path.Clean(name)))
	at := func(line int) config.Pos { return config.At(name, line, 0) }
	if !isOtherLanguage(cmp.Or(interpreter, path.Base(shebang(text)[0]))) {
		return s.shell(text, at, depth)
	}
	line := 0
	for code := range strings.Lines(text) {
		line++
		code, _, _ = strings.Cut(code, "#")
		if m := runsCommand().FindStringSubmatch(code); m != nil && s.command(strings.FieldsFunc(m[2],
			func(r rune) bool { return strings.ContainsRune(" \t\r\"'`[](),;", r) }), "", at(line), depth) {
			return true
		}
	}
	return false
}

// shebang returns the command that runs a script file, which is never empty.
func shebang(text string) []string {
	first, _, _ := strings.Cut(text, "\n")
	line, found := strings.CutPrefix(first, "#!")
	if words := unwrap(strings.Fields(line)); found && len(words) > 0 {
		return words
	}
	return []string{"sh"}
}

// runsCommand matches the calls with which Python, Perl and Ruby run a command.
var runsCommand = lazy("(\\b(?:system|[pP]open|run|call|check_call|check_output|getoutput)\\b|`)(.*)")

// readScript returns the start of a regular text file, or "". It opens no device and no named pipe.
func readScript(name string) string {
	if st, err := os.Stat(name); err != nil || !st.Mode().IsRegular() || st.Size() == 0 { // 0 in /proc
		return ""
	}
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	head, _ := io.ReadAll(io.LimitReader(f, 256))
	if strings.Contains(string(head), "\x00") {
		return ""
	}
	rest, _ := io.ReadAll(io.LimitReader(f, maxBytes))
	return string(head) + string(rest)
}
