package elector

import (
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"quorate/config"
)

// rolePages are the pages of Patroni's REST API that succeed only in one role.
var rolePages = map[string]string{
	"/primary": "primary", "/master": "primary", "/leader": "primary", "/read-write": "primary",
	"/standby-leader": "primary", "/replica": "replica",
}

// roleAskedBy returns TrackerStatus.Role: the database role that a script needs in order to pass. It is ""
// unless the configuration itself shows that, so also for a script file.
func roleAskedBy(sc *config.Script) string {
	if sc.Check == nil {
		return roleOfPage(fetchedBy(sc.Command.Argv))
	}
	if sc.Check.HTTP == nil {
		return ""
	}
	for _, u := range sc.Check.HTTP.URLs {
		role := roleOfPage(u.Path.V)
		acceptsRefusal := slices.ContainsFunc(u.Codes, func(codes [2]int) bool { return codes[1] >= 500 })
		if role != "" && !acceptsRefusal {
			return role
		}
	}
	return ""
}

func roleOfPage(page string) string {
	u, err := url.Parse(page)
	if err != nil {
		return ""
	}
	return rolePages[u.Path]
}

// curlFails matches the options without which curl succeeds whatever the HTTP status is.
var curlFails = regexp.MustCompile(`^(-[a-zA-Z]*f[a-zA-Z0-9]*|--fail|--fail-with-body)$`)

// fetchedBy returns the URL whose HTTP status decides a curl or wget command, or "".
func fetchedBy(argv []string) string {
	line := strings.TrimSuffix(strings.Join(argv, " "), "|| exit 1")
	if strings.ContainsAny(line, "!|;") || strings.Contains(line, "&&") { // the shell may change the result
		return ""
	}
	words := strings.Fields(line)
	runs := func(program string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return path.Base(w) == program })
	}
	followsStatus := runs("wget") || runs("curl") && slices.ContainsFunc(words, curlFails.MatchString)
	urls := slices.DeleteFunc(words, func(w string) bool { return !strings.Contains(w, "://") })
	if !followsStatus || len(urls) != 1 {
		return ""
	}
	return strings.Trim(urls[0], `"'`)
}
