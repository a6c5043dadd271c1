package stopscan

import (
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"quorate/config"
)

// status is an exit status, or one of these.
type status int

const (
	unknown status = -1
	failure status = -2 // with an unknown number
)

func (s status) fails() bool { return s != 0 && s != unknown }

func statusOf(passes bool) status {
	if passes {
		return 0
	}
	return 1
}

// maxSteps limits the commands of one trial.
const maxSteps = 2000

// trial follows one path through a check, on a host without keepalived. It guesses every other result.
type trial struct {
	guesses   []bool // whether each command with an unknown status passes; a new guess is true
	guessed   int
	steps     int
	abandoned bool       // at a limit, or at syntax that it does not know
	processes [][]string // the command lines that a lookup could take for keepalived's
	lookup    *lookup    // the first on the path
}

// shell interprets a script, a function or a command substitution. Its methods only skip commands unless run is set.
type shell struct {
	*trial
	rest      []command
	at        func(line int) config.Pos
	line      int // of the current command
	depth     int
	vars      map[string]string // a value with a $ is unknown
	functions map[string][]command

	result
	exited, returned bool
	errexit, tested  bool // set -e, and whether it is suspended
}

func (s *shell) ended() bool { return s.exited || s.returned || s.abandoned }

// passed reports whether the last command has passed.
func (s *shell) passed() bool {
	if s.status == unknown {
		if s.guessed == len(s.guesses) {
			s.guesses = append(s.guesses, true)
		}
		s.status = failure
		if s.guesses[s.guessed] {
			s.status = 0
		}
		s.guessed++
	}
	return s.status == 0
}

// joinedBy reports whether the next command follows one of the operators.
func (s *shell) joinedBy(operators string) bool {
	return !s.ended() && len(s.rest) > 0 && isOneOf(s.rest[0].after, operators)
}

// skip consumes the next command if it is a keyword.
func (s *shell) skip(keyword string) bool {
	found := !s.ended() && len(s.rest) > 0 && s.rest[0].words[0] == keyword
	if found {
		s.rest = s.rest[1:]
	}
	return found
}

func (s *shell) expect(keyword string) {
	if !s.skip(keyword) && !s.ended() {
		s.abandoned = true
	}
}

// list interprets commands up to the keyword that ends them.
func (s *shell) list(run bool) {
	for !s.ended() && len(s.rest) > 0 && !isOneOf(s.rest[0].words[0], "then elif else fi do done }") {
		fatal := s.pipeline(run)
		for s.joinedBy("&& ||") {
			fatal = s.pipeline(run && s.passed() == (s.rest[0].after == "&&"))
		}
		s.exited = s.exited || fatal && s.errexit && !s.tested
	}
}

// pipeline reports whether its status would end a script with set -e.
func (s *shell) pipeline(run bool) (fatal bool) {
	negated, before := s.skip("!"), s.processes
	for k := 1; k < len(s.rest) && s.rest[k].after == "|"; k++ {
		s.processes = append(slices.Clip(s.processes), s.rest[k].words) // ps shows them
	}
	simple := s.command(run, output{})
	for s.joinedBy("|") {
		s.command(run, s.out)
	}
	if s.processes = before; run && negated && s.status != unknown && !s.ended() {
		s.status = statusOf(s.status != 0)
	}
	return run && simple && !negated && s.status.fails()
}

// command reports whether it was a simple command.
func (s *shell) command(run bool, input output) (simple bool) {
	if s.steps++; len(s.rest) == 0 || s.steps > maxSteps {
		s.abandoned = true
		return false
	}
	c := s.rest[0]
	s.rest, s.line = s.rest[1:], c.line
	switch first := c.words[0]; {
	case first == "if":
		s.conditional(run)
	case first == "for" && len(c.words) > 3:
		s.loop(run, c.words[1], s.expand(c.words[3:]))
	case first == "{":
		s.list(run)
		s.expect("}")
	case first == "function" && len(c.words) > 1:
		s.define(c.words[1])
	case c.words[len(c.words)-1] == "()":
		s.define(first)
	case isOneOf(first, keywords+" for case ( ) & break continue eval trap let read unset shift"):
		s.abandoned = true
	case run:
		s.result = s.builtin(c, input)
		return true
	}
	return false
}

func (s *shell) conditional(run bool) {
	pending := run
	for more := true; more; more = s.skip("elif") {
		tested := s.tested
		s.tested = true
		s.list(pending)
		s.tested = tested
		s.expect("then")
		chosen := pending && !s.ended() && s.passed()
		s.list(chosen)
		pending = pending && !chosen
	}
	if pending && !s.ended() {
		s.result = result{}
	}
	if s.skip("else") {
		s.list(pending)
	}
	s.expect("fi")
}

func (s *shell) loop(run bool, name string, words []string) {
	s.expect("do")
	body, values := s.rest, strings.Fields(strings.Join(words, " "))
	s.abandoned = s.abandoned || slices.ContainsFunc(values, isUnknown)
	for _, value := range values {
		if run && !s.ended() {
			s.vars[name] = value
			s.list(true)
			s.rest = body
		}
	}
	s.list(false)
	s.expect("done")
}

func (s *shell) define(name string) {
	s.functions[name] = s.rest
	s.expect("{")
	s.list(false)
	s.expect("}")
}

// builtin interprets the simple commands that change the shell's state, and passes the others on.
func (s *shell) builtin(c command, input output) result {
	before := s.status
	declares := isOneOf(c.words[0], "local export readonly declare")
	words := s.expand(c.words)
	_, _, assigns := assignment(words[len(words)-1])
	switch first := words[0]; {
	case declares || assigns && len(unwrap(words)) == 0:
		for _, w := range words {
			if name, value, ok := assignment(w); ok && strings.HasSuffix(name, "+") {
				delete(s.vars, strings.TrimSuffix(name, "+"))
			} else if ok {
				s.vars[name] = value
			}
		}
		if declares || !substitution().MatchString(strings.Join(c.words, " ")) {
			return result{}
		}
		return result{status: s.status}
	case first == "exit" || first == "return":
		s.exited, s.returned = first == "exit", first == "return"
		if len(words) == 1 || c.words[1] == "$?" {
			return result{status: before}
		} else if n, err := strconv.ParseUint(words[1], 10, 8); err == nil {
			return result{status: status(n)}
		}
		return result{status: unknown}
	case first == "set":
		s.errexit = hasFlag(words[1:], 'e') || s.errexit && !strings.Contains(strings.Join(words, " "), "+")
		return result{}
	case s.functions[first] != nil:
		return s.call(words)
	}
	c.words, s.exited = words, words[0] == "exec" && len(withoutRedirections(words)) > 1
	return s.program(c, input)
}

// call runs a function.
func (s *shell) call(words []string) result {
	f := *s
	f.rest, f.vars = s.functions[words[0]], withArguments(s.vars, words)
	f.command(true, output{})
	for name, value := range f.vars {
		if old, set := s.vars[name]; value != old || !set {
			s.vars[name] = "$" // it may have been local
		}
	}
	s.exited = f.exited
	return result{status: f.status}
}

// withArguments returns a copy of vars with the positional parameters of a command.
func withArguments(vars map[string]string, words []string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, vars)
	for k := 1; k <= 9; k++ {
		delete(out, strconv.Itoa(k))
		if k < len(words) {
			out[strconv.Itoa(k)] = words[k]
		}
	}
	return out
}

// script interprets text in a shell of its own.
func (s *shell) script(text string, at func(int) config.Pos, vars map[string]string, errexit bool) result {
	sub := &shell{trial: s.trial, rest: commands(text), at: at, depth: s.depth + 1, vars: vars, errexit: errexit,
		functions: map[string][]command{}}
	isPipeline := len(sub.rest) > 0 && !slices.ContainsFunc(sub.rest[1:], func(c command) bool { return c.after != "|" })
	s.abandoned = s.abandoned || sub.depth > maxDepth
	sub.list(true)
	s.abandoned = s.abandoned || !sub.ended() && len(sub.rest) > 0
	if !isPipeline {
		sub.out = output{}
	}
	return sub.result
}

// program interprets a shell or a script file, and passes other programs on.
func (s *shell) program(c command, input output) result {
	words := withoutRedirections(unwrap(c.words))
	if len(words) == 0 {
		return result{status: unknown}
	}
	defer func(before [][]string) { s.processes = before }(s.processes)
	if words[0] != c.words[0] { // sudo, for example
		s.processes = append(slices.Clip(s.processes), c.words)
	}
	at := s.at(s.line)
	if r, known := s.standard(words, c.quoted, input, at); known {
		return r
	}
	s.processes = append(slices.Clip(s.processes), words, words) // and any number of subshells
	var interpreter []string
	if isShell(path.Base(words[0])) {
		n := 1 + slices.IndexFunc(words[1:], func(w string) bool { return !strings.HasPrefix(w, "-") })
		interpreter, words = words[:n], words[n:]
	}
	if hasFlag(interpreter, 'c') {
		return s.script(words[0], func(int) config.Pos { return at }, withArguments(nil, words[1:]), hasFlag(interpreter, 'e'))
	}
	if !path.IsAbs(words[0]) {
		return result{status: unknown}
	}
	text := readScript(words[0])
	if len(interpreter) == 0 {
		interpreter = shebang(text)
	}
	if text == "" || len(text) > maxBytes || !isShell(path.Base(interpreter[0])) {
		return result{status: unknown}
	}
	inFile := func(line int) config.Pos { return config.At(words[0], line, 0) }
	return s.script(text, inFile, withArguments(nil, words), hasFlag(interpreter, 'e'))
}

// substitution matches a command substitution that has no other inside.
var substitution = lazy("\\$\\([^()]*\\)|`[^`]*`")

func isUnknown(word string) bool { return strings.ContainsAny(word, "$`") }

// expand substitutes the commands and variables whose values are known. It leaves a $ for the others.
func (s *shell) expand(words []string) (out []string) {
	s.vars["?"] = "$"
	if s.status >= 0 {
		s.vars["?"] = strconv.Itoa(int(s.status))
	}
	at := s.at(s.line)
	for _, w := range words {
		w = substitution().ReplaceAllStringFunc(w, func(text string) string {
			text = strings.TrimLeft(text[:len(text)-1], "$(`")
			r := s.script(text, func(int) config.Pos { return at }, maps.Clone(s.vars), false)
			if s.status = r.status; r.out.kind != knownLines {
				return "$"
			}
			return strings.Join(r.out.lines, "\n")
		})
		w = os.Expand(w, func(name string) string {
			if value, set := s.vars[name]; set && len(value) <= maxValue {
				return value
			}
			return "$" + name
		})
		out = append(out, w)
	}
	return out
}
