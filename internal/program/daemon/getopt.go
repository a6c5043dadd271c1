package daemon

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// ownFlags are the long options that keepalived does not have. They cannot be abbreviated, so they make no
// abbreviation of keepalived's ambiguous.
var ownFlags = []string{"log-format", "state-dir", "run-dir", "metrics-address", "upgrade", "serve-scripts", "worker",
	"take-over"}

// fromGetopt rewrites a command line that keepalived's getopt_long accepts into one that pflag accepts. It expands
// abbreviations, and drops the words that are no options. testOutput is the optional value of -t.
func fromGetopt(args []string, flags *pflag.FlagSet) (out []string, testOutput string) {
	for k := 0; k < len(args) && args[k] != "--"; k++ {
		var words []string
		switch arg := args[k]; {
		case strings.HasPrefix(arg, "--"):
			words = []string{expandLong(arg, flags)}
		case strings.HasPrefix(arg, "-"):
			words = splitShort(arg[1:], flags)
		}
		for _, w := range words {
			name, value, attached := strings.Cut(strings.TrimPrefix(w, "--"), "=")
			f := flags.Lookup(name)
			switch {
			case name == "config-test" && attached:
				w, testOutput = "--config-test", value
			case name == "log-file" && !attached && (k+1 == len(args) || strings.HasPrefix(args[k+1], "-")):
				continue // keepalived's value is optional
			case f != nil && f.NoOptDefVal == "" && !attached && k+1 < len(args):
				k++
				w += "=" + args[k]
			}
			out = append(out, w)
		}
	}
	return out, testOutput
}

// expandLong completes an option if only one begins like it.
func expandLong(arg string, flags *pflag.FlagSet) string {
	name, _, _ := strings.Cut(arg[2:], "=")
	var matches []string
	flags.VisitAll(func(f *pflag.Flag) {
		if strings.HasPrefix(f.Name, name) && !slices.Contains(ownFlags, f.Name) {
			matches = append(matches, f.Name)
		}
	})
	if flags.Lookup(name) != nil || len(matches) != 1 {
		return arg
	}
	return "--" + matches[0] + arg[2+len(name):]
}

// splitShort turns a group of short options, without its dash, into long ones.
func splitShort(group string, flags *pflag.FlagSet) (words []string) {
	const optionalValue = "Mgt"
	for k := range len(group) {
		f, rest := flags.ShorthandLookup(group[k:k+1]), group[k+1:]
		switch {
		case f == nil:
			return append(words, "-"+group[k:]) // for the error
		case rest != "" && (f.NoOptDefVal == "" || strings.Contains(optionalValue, f.Shorthand)):
			return append(words, "--"+f.Name+"="+rest)
		}
		words = append(words, "--"+f.Name)
	}
	return words
}
