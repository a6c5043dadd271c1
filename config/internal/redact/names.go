package redact

import (
	"slices"
	"strings"
	"unicode"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
)

// normalize removes case and punctuation: Auth-Pass becomes authpass.
func normalize(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || r == '.' {
			return -1
		}
		return r
	}, strings.ToLower(name))
}

// authPassPrefix returns the length of an auth_pass that is followed by its value without a space, or
// 0.
func authPassPrefix(name string) int {
	for _, n := range []int{len("authpass"), len("auth_pass")} {
		if len(name) > n && normalize(name[:n]) == "authpass" && !strings.HasPrefix(strings.ToLower(name[n:]), "w") {
			return n
		}
	}
	return 0
}

// isAuthPass reports whether a word is auth_pass or smtp_auth, allowing for typos.
func isAuthPass(name string) bool {
	if len(name) < 6 || len(name) > 12 || schema.IsPublic(name) || strings.ContainsAny(name, "/.0123456789") {
		return false
	}
	name = normalize(name)
	return name != "authtype" && !strings.HasPrefix(name, "p") && (strings.HasPrefix(name, "authpas") ||
		schema.Distance(name, "authpass") <= 2 || schema.Distance(name, "smtpauth") <= 1)
}

// isAuthType reports whether a word is auth_type, allowing for typos.
func isAuthType(name string) bool { return schema.Distance(strings.ToLower(name), "auth_type") <= 2 }

// isSecretName reports whether the name of a keyword or variable suggests a secret. The name
// matters for variables too, because they may be used in another file.
func isSecretName(name string) bool {
	if len(name) < 2 || !strings.ContainsFunc(name, unicode.IsLetter) || schema.IsPublic(name) ||
		strings.Contains(name, "/") ||
		strings.Trim(name, "${}") == "_PWD" { // a directory
		return false
	}
	low := strings.ToLower(name)
	for _, part := range []string{"passw", "passphrase", "secret", "pwd", "credential", "passcode"} {
		if strings.Contains(low, part) {
			return true
		}
	}
	parts := strings.FieldsFunc(low, func(r rune) bool {
		return r == '_' || r == '-' || r == '.' || r == '$'
	})
	return strings.Contains(strings.Join(parts, ""), "apikey") || slices.ContainsFunc(parts, func(p string) bool {
		return name[0] == '$' && strings.HasSuffix(p, "pass") && p != "bypass" || // $DBPASS
			p == "pass" || p == "pw" || p == "token" || p == "authpass"
	}) ||
		len(low) > 5 && len(low) < 12 && low[0] == 'p' && schema.Distance(low, "password") <= 2
}

// isValue reports whether the rest of a comment looks like the value of a setting and not like prose.
func isValue(rest string) bool {
	if i := strings.IndexAny(rest, "#!{}"); i >= 0 {
		rest = rest[:i]
	}
	f := strings.Fields(rest)
	return len(f) == 1 || len(f) == 2 && lex.AllDigits(f[0]) || strings.HasPrefix(rest, "=")
}

// isTracker reports whether rest shows that the preceding word takes no secret, as in "check_pass
// weight 20" or "key /etc/key.pem".
func isTracker(rest string) bool {
	rest = strings.TrimLeft(rest, lex.Blanks)
	return strings.HasPrefix(rest, "weight ") || strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, "{")
}

// isPlainHMACSetting reports whether a statement in an auth_hmac block has a value that cannot be a
// secret.
func isPlainHMACSetting(text string) bool {
	f := strings.Fields(text)
	if len(f) < 2 || strings.Trim(strings.Join(f[2:], ""), "}") != "" {
		return false
	}
	switch f[0] {
	case "active_key", "time_window":
		return len(f[1]) <= 3 && lex.AllDigits(f[1])
	case "anti_replay":
		return f[1] == "time" || f[1] == "monotonic"
	case "mode":
		return f[1] == "enforce" || f[1] == "permissive" || f[1] == "receive-only"
	}
	return false
}

// isSecretBlock reports whether a word opens a block of secrets, allowing for typos.
func isSecretBlock(name string) bool {
	return len(name) > 7 && (name == "auth_hmac" || name[0]|0x20 == 'a' && schema.Distance(strings.ToLower(name),
		"authentication") <= 3)
}
