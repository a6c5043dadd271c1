package stopscan

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

func lazy(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}

var (
	// processName matches keepalived as an argument of killall or pkill.
	processName = lazy(`^\^?(/usr(/local)?)?(/s?bin/)?keepalived\$?$`)
	// processID matches a command that prints keepalived's PID.
	processID = lazy(`\bkeepalived\.pid\b|\b(pidof|pgrep|grep|ps)(\s+-\w+)*\s+["']?(\S*bin/)?(k|\[k\])eepalived($|[^\w/.-])`)
	// harmless matches the options that make kill test, reload or dump.
	harmless = lazy(`(?i)^(-|-s|--signal=)?(SIG)?(0|1|HUP|USR1|USR2|10|12|CONT|36|RTMIN.*)$`)
)

func isOneOf(word, list string) bool { return slices.Contains(strings.Fields(list), word) }

// unwrap removes the programs, such as sudo, that run the rest of the words as a command.
func unwrap(words []string) []string {
	for wrapped := false; len(words) > 0; words = words[1:] {
		switch w := words[0]; {
		case isOneOf(path.Base(w), "sudo doas exec command env nohup setsid nice time timeout xargs busybox"):
			wrapped = true
		case wrapped && isOneOf(w, "-u -g -I -s -k") && len(words) > 1:
			words = words[1:]
		case wrapped && w != "" && strings.IndexByte("-0123456789", w[0]) >= 0:
		default:
			if _, _, ok := assignment(w); !ok {
				return words
			}
		}
	}
	return nil
}

func assignment(word string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(word, "=")
	return name, value, ok && name != "" && !strings.ContainsAny(name, "/-$ ")
}

// stops reports whether a command stops keepalived. input is the pipeline that feeds it.
func stops(words []string, input string) bool {
	program, args := path.Base(words[0]), words[1:]
	has := func(list string) bool {
		return slices.ContainsFunc(args, func(w string) bool { return isOneOf(w, list) })
	}
	switch program {
	case "systemctl":
		return has("keepalived keepalived.service") &&
			(has("stop") || has("kill") && ends(args) || has("disable mask") && has("--now"))
	case "service", "rc-service", "invoke-rc.d", "supervisorctl":
		return has("keepalived") && has("stop")
	case "keepalived":
		return strings.HasSuffix(path.Dir(words[0]), "init.d") && has("stop")
	case "killall", "pkill":
		return ends(args) && slices.ContainsFunc(args, func(w string) bool {
			return processName().MatchString(w) || path.Base(w) == "keepalived.pid"
		})
	case "kill":
		return ends(args) && processID().MatchString(strings.Join(args, " ")+" "+input)
	}
	return false
}

// ends reports whether the signal in the arguments of a kill command ends keepalived.
func ends(args []string) bool {
	for i, w := range args {
		if (strings.HasPrefix(w, "-") || i > 0 && isOneOf(args[i-1], "-s -n --signal")) && harmless().MatchString(w) {
			return false
		}
	}
	return true
}
