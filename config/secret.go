package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Mask puts stars in place of the secrets of a configuration that is about to be shown.
func (c *Config) Mask() {
	for _, i := range c.Instances {
		if i.AuthPass.Set {
			i.AuthPass.V = Stars
		}
		if i.AuthHMAC != nil {
			for k := range i.AuthHMAC.Keys {
				i.AuthHMAC.Keys[k].Secret = Stars
			}
		}
	}
	if c.Global.SMTPPassword.Set {
		c.Global.SMTPPassword.V = Stars
	}
	for k := range c.Cluster.Webhooks {
		c.Cluster.Webhooks[k].URL, c.Cluster.Webhooks[k].Secret = Stars, Stars
	}
	if c.SSL != nil && c.SSL.Password.Set {
		c.SSL.Password.V = Stars
	}
	for _, v := range c.VirtualServers {
		for _, r := range v.RealServers {
			for _, k := range r.Checks {
				k.mask()
			}
		}
	}
	maskSettings(c.Settings)
	maskCommands(reflect.ValueOf(c).Elem())
}

func maskSettings(list []Setting) {
	for i := range list {
		list[i].Values = list[i].Shown()
		maskSettings(list[i].Items)
	}
}

// Shown are the values of a setting without secrets.
func (s *Setting) Shown() []string {
	return maskerIn(s.Block).words(append([]string{s.Keyword}, s.Values...))[1:]
}

// maskerIn is for a line in a block.
func maskerIn(path string) (m masker) {
	if isSecretBlock(path[strings.LastIndexByte(path, '.')+1:]) {
		m.inside = 1
	}
	return m
}

// masker is for the statement itself.
func (s *stmt) masker() masker { return maskerIn(s.path()) }

// maskCommands hides the passwords that commands are given.
func maskCommands(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			maskCommands(v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			maskCommands(v.Index(i))
		}
	case reflect.Struct:
		if cmd, ok := v.Addr().Interface().(*Command); ok {
			*cmd = cmd.Masked()
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				maskCommands(v.Field(i))
			}
		}
	}
}

// Masked is a command without the passwords that it is given. What stands behind one without quotes
// is its user and group.
func (c Command) Masked() Command {
	n := len(c.Argv)
	words := masker{}.words(append(slices.Clone(c.Argv), c.User, c.Group))
	c.Argv, c.User, c.Group = words[:n:n], words[n], words[n+1]
	return c
}

// hookHosts are parts of the names of chat and paging services.
const hookHosts = "hook discord slack office qyapi weixin dingtalk feishu larksuite telegram pagerduty opsgenie"

// hookSecret returns where the secret part of a webhook's URL begins: its path, or a user before
// that. For other URLs it is 0.
func hookSecret(url string) int {
	_, rest, _ := strings.Cut(url, "://")
	host, path, _ := strings.Cut(rest, "/")
	if path == "" || !strings.Contains(path, "hook/") && !strings.Contains(path, "hooks/") &&
		!slices.ContainsFunc(strings.Fields(hookHosts), func(h string) bool { return strings.Contains(host, h) }) {
		return 0
	}
	if strings.Contains(host, "@") {
		return len(url) - len(rest)
	}
	return len(url) - len(path)
}

// masked refuses what was shown in place of a secret.
func (c *ctx) masked(at Pos, kw string) {
	c.errorf(at, "masked-secret", kw, "use the real password; clusterctl get --show-secrets prints it",
		"%s consists only of asterisks: this is the masked form of the password", kw)
}

// maskedPart warns of the same in a command or a path. A generation that has it runs already, and
// is not refused at the next start.
func (c *ctx) maskedPart(at Pos, kw, text string) {
	if strings.Contains(text, Stars) {
		c.warnf(at, "masked-secret", kw, "use the real password; clusterctl get --show-secrets prints it",
			"%s contains the asterisks of a masked password", kw)
	}
}

// MaskSecrets returns files as they were written with stars over every secret: what stands
// behind the keywords that take one, in comments as well, and the values of variables that
// such a line uses. A push of the result is refused (closeAuth), so that nobody loses a
// password by storing what was shown.
func MaskSecrets(files Files) Files {
	out, vars := make(Files, len(files)), secretVariables(files)
	for name, text := range files {
		out[name] = maskText(text, vars)
	}
	return out
}

// Unmask puts the secrets of other files into files that were shown with stars: into equal lines, in
// their order. Who may not read passwords has left them as they are, unless he says otherwise.
func Unmask(shown, from Files) Files {
	hidden := map[string][]string{} // by the line as it is shown
	masked := MaskSecrets(from)
	for _, name := range slices.Sorted(maps.Keys(from)) {
		lines := strings.Split(from[name], "\n")
		for i, line := range strings.Split(masked[name], "\n") {
			if line != lines[i] {
				line = strings.TrimSpace(line)
				hidden[line] = append(hidden[line], strings.TrimSpace(lines[i]))
			}
		}
	}
	out := make(Files, len(shown))
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		lines := strings.Split(shown[name], "\n")
		for i, line := range lines {
			line = strings.TrimSpace(line)
			if is := hidden[line]; len(is) > 0 {
				lines[i] = strings.Replace(lines[i], line, is[0], 1)
				hidden[line] = is[min(1, len(is)-1):] // the last one may stand in several places
			}
		}
		out[name] = strings.Join(lines, "\n")
	}
	return out
}

const letters = "abcdefghijklmnopqrstuvwxyz"

// Secrets are the words of files that MaskSecrets hides.
func Secrets(files Files) (out []string) {
	vars := secretVariables(files)
	for _, text := range files {
		m := masker{vars: vars}
		for line := range strings.Lines(text) {
			for _, s := range m.line(line) {
				hidden := strings.TrimSpace(line[s.from:s.to])
				out = append(out, strings.Trim(hidden, `"'`))
				words := strings.Fields(hidden)
				if n := slices.IndexFunc(words,
					func(w string) bool { return strings.ContainsRune("#!", rune(w[0])) }); n > 0 {
					words = words[:n] // a comment
				}
				for k, word := range words {
					word = strings.Trim(word, `"'`)
					if k == len(words)-1 || strings.Trim(word, letters) != "" { // else it may be any word, such as a user's name
						out = append(out, word)
					}
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// secretVariables returns the names of variables that hold a secret in files: those that stand
// behind a keyword that takes one, and those they are made of.
func secretVariables(files Files) map[string]bool {
	vars := map[string]bool{}
	for known := -1; known != len(vars); {
		known = len(vars)
		for _, text := range files {
			if !strings.Contains(text, "$") {
				continue
			}
			m := masker{vars: vars}
			for line := range strings.Lines(text) {
				for _, s := range m.line(line) {
					usedVariables(line[s.from:s.to], vars)
				}
			}
		}
	}
	return vars
}

// maskText hides the secrets of a text. Its lines stay lines.
func maskText(text string, vars map[string]bool) string {
	var b strings.Builder
	m := masker{vars: vars}
	for line := range strings.Lines(text) {
		b.WriteString(hide(line, m.line(line)))
	}
	return b.String()
}

// usedVariables adds the names of the variables in text.
func usedVariables(text string, names map[string]bool) {
	for i := range len(text) {
		if text[i] != '$' {
			continue
		}
		rest := strings.TrimPrefix(text[i+1:], "{")
		if n := nameLen(rest); n > 0 {
			names[rest[:n]] = true
		}
	}
}
