package stopscan

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorate/config"
)

// result is what a command does on a host without keepalived.
type result struct {
	status status
	out    output
}

type output struct {
	kind  outputKind
	lines []string
}

type outputKind int

const (
	unknownLines outputKind = iota
	knownLines
	processList // of ps; its lines are only those that could be taken for keepalived's
)

func prints(s status, lines ...string) result { return result{s, output{knownLines, lines}} }

// pidFile matches keepalived's PID files. Such a path also stands for the PID that the file had.
var pidFile = lazy(`^(/var)?/run/(keepalived/)?(keepalived|vrrp|checkers)\.pid$|^/proc//.*\.pid(/.*)?$`)

// standard returns the result of the programs with which checks look for a daemon, and evaluate the answer.
func (t *trial) standard(words []string, quoted bool, input output, at config.Pos) (r result, known bool) {
	program, args := path.Base(words[0]), words[1:]
	operands := slices.DeleteFunc(slices.Clone(args), func(w string) bool { return strings.HasPrefix(w, "-") })
	has := func(list string) bool {
		return slices.ContainsFunc(args, func(w string) bool { return isOneOf(w, list) })
	}
	last := words[len(words)-1]
	namesDaemon := len(operands) == 1 && processName().MatchString(operands[0])
	namesUnit := len(operands) == 2 && has("keepalived keepalived.service")
	namesPID := slices.ContainsFunc(args, pidFile().MatchString)
	switch {
	case isOneOf(program, "true : echo printf logger sleep"):
		return result{}, true
	case program == "false":
		return result{status: 1}, true
	case program == "wc" && has("-l -w") && len(operands) == 0 && input.kind == knownLines:
		return prints(0, strconv.Itoa(len(input.lines))), len(input.lines) == 0 || len(input.lines) == 1 && has("-l")
	case isOneOf(program, "awk cut head tail tr") && input.kind == knownLines && len(input.lines) == 0:
		return prints(0), !strings.Contains(strings.Join(args, " "), "END")
	case isOneOf(program, "grep egrep") && len(operands) == 1 && input.kind != unknownLines:
		r = grep(args, operands[0], input)
		if input.kind == knownLines || r.out.kind != knownLines {
			return r, true
		}
	case isOneOf(program, "test [ [["):
		if r.status = test(program, args, quoted); !namesPID {
			return r, true
		}
	case isOneOf(program, "pidof killall") && namesDaemon, isOneOf(program, "kill pgrep pkill ls stat") && namesPID,
		program == "kill" && last == "":
		r = prints(1)
	case program == "cat" && namesPID && len(operands) == 1:
		r = prints(1, operands[0])
	case isOneOf(program, "pgrep pkill") && isAboutKeepalived(last) && !hasFlag(args, 'v'):
		found := output{processList, t.list(hasFlag(args, 'f') || has("--full"))}
		if r = grep(args, last, found); !r.status.fails() {
			return result{status: unknown}, true
		}
	case program == "ps" && (hasFlag(args, 'C') && has("keepalived") && !hasFlag(args, 'e') || namesPID):
		r = prints(1, "PID")
		if has("--no-header --no-headers --no-heading --no-headings h -h") || strings.Contains(strings.Join(args, " "), "=") {
			r = prints(1)
		}
	case program == "ps":
		onlyNames := len(args) == 1 && has("-e -A") || has("comm comm= pid,comm")
		return result{unknown, output{processList, t.list(!onlyNames)}}, true
	case program == "systemctl" && namesUnit && has("is-active"):
		r = prints(3, "inactive")
	case program == "systemctl" && namesUnit && has("status"), program == "service" && namesUnit && has("status"),
		program == "keepalived" && has("status"):
		r = prints(3, "keepalived.service", "Loaded: loaded", "Active: inactive (dead)")
	default:
		return r, false
	}
	t.lookup = cmp.Or(t.lookup, &lookup{at, program})
	return r, true
}

// isAboutKeepalived reports whether a pattern selects keepalived's processes and no others.
func isAboutKeepalived(pattern string) bool {
	return processName().MatchString(strings.NewReplacer("[", "", "]", "").Replace(pattern))
}

// list returns the names or the command lines of the processes.
func (t *trial) list(commandLines bool) (lines []string) {
	const nameLength = 15
	for _, words := range t.processes {
		if commandLines {
			lines = append(lines, strings.Join(words, " "))
		} else if len(words) > 0 {
			name := path.Base(words[0])
			lines = append(lines, name[:min(len(name), nameLength)])
		}
	}
	return lines
}

// grep also serves for pgrep, whose options -c, -i and -x mean the same.
func grep(args []string, pattern string, input output) result {
	inverts, expr := hasFlag(args, 'v'), strings.ReplaceAll(pattern, `\|`, "|")
	if hasFlag(args, 'x') {
		expr = "^(" + expr + ")$"
	} else if hasFlag(args, 'w') {
		expr = `\b(` + expr + `)\b`
	}
	if hasFlag(args, 'i') {
		expr = "(?i)" + expr
	}
	re, err := regexp.Compile(expr)
	if err != nil || isUnknown(strings.TrimSuffix(pattern, "$")) && len(input.lines) > 0 {
		return result{status: unknown}
	}
	lines := slices.DeleteFunc(slices.Clone(input.lines), func(line string) bool { return re.MatchString(line) == inverts })
	switch {
	case input.kind == processList && (inverts || !isAboutKeepalived(pattern)):
		return result{unknown, output{processList, lines}}
	case hasFlag(args, 'c') && len(lines) == 0:
		return prints(1, "0")
	case hasFlag(args, 'c'):
		return result{}
	}
	return prints(statusOf(len(lines) > 0), lines...)
}

// test evaluates a single condition.
func test(program string, args []string, quoted bool) status {
	if program != "test" {
		if len(args) == 0 || !isOneOf(args[len(args)-1], "] ]]") {
			return unknown
		}
		args = args[:len(args)-1]
	}
	negated := len(args) > 1 && args[0] == "!"
	if negated {
		args = args[1:]
	}
	var holds bool
	switch {
	case len(args) == 2 && isOneOf(args[0], "-e -f -r -s -d") && pidFile().MatchString(args[1]):
	case slices.ContainsFunc(args, isUnknown), slices.ContainsFunc(args, pidFile().MatchString):
		return unknown
	case len(args) == 1:
		holds = args[0] != ""
	case len(args) == 2 && args[0] == "-z":
		holds = args[1] == ""
	case len(args) == 2 && args[0] == "-n":
		holds = args[1] != "" || !quoted && program != "[[" // an empty word vanishes, and "-n" is a string
	case len(args) == 3 && isOneOf(args[1], "= == !=") && !strings.ContainsAny(args[2], "*?["):
		holds = (args[0] == args[2]) == (args[1] != "!=")
	case len(args) == 3 && isOneOf(args[1], "-eq -ne -lt -le -gt -ge"):
		a, errA := strconv.Atoi(args[0])
		b, errB := strconv.Atoi(args[2])
		if errA != nil || errB != nil {
			return unknown
		}
		holds = isOneOf(args[1], []string{"-lt -le -ne", "-eq -le -ge", "-gt -ge -ne"}[1+cmp.Compare(a, b)])
	default:
		return unknown
	}
	return statusOf(holds != negated)
}

// hasFlag reports whether a short option is among the arguments, alone or in a group.
func hasFlag(args []string, letter rune) bool {
	return slices.ContainsFunc(args, func(w string) bool {
		return strings.HasPrefix(w, "-") && !strings.HasPrefix(w, "--") && strings.ContainsRune(w, letter)
	})
}

var redirection = lazy(`^[12]?[<>]`)

// withoutRedirections returns the words before the first redirection.
func withoutRedirections(words []string) []string {
	if at := slices.IndexFunc(words, redirection().MatchString); at >= 0 {
		return words[:at]
	}
	return words
}
