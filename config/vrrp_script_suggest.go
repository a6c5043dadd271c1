package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// SuggestBuiltIn returns a note with the check block for each tracked vrrp_script that only asks a local port.
// It skips a command with any option or shell syntax that is not known to keep the meaning.
func (cfg *Config) SuggestBuiltIn() (out Diagnostics) {
	for _, sc := range cfg.TrackedScripts() {
		s := suggestion{conditions: []string{"no keepalived reads this file"}}
		if !s.command(sc.Command.Argv) || strings.Contains(s.path, "?") { // the note would show the query
			continue
		}
		if sc.Primary.V && s.path == "" { // only an HTTP check could tell the roles apart
			continue
		}
		what := "this line"
		if sc.Command.User != "" {
			what += ` and any "user" line`
		}
		if s.limit >= sc.Timeout.V {
			s.limit = 0
		}
		out = append(out, Diagnostic{Severity: Info, Code: "built-in-check", Pos: sc.Command.Pos, Keyword: "script",
			Message: fmt.Sprintf("vrrp_script %s can be a built-in %s, which starts no process and needs no line in "+
				"the script policy", sc.Name, s.kind),
			Hint: fmt.Sprintf("if %s, replace %s with:%s", strings.Join(s.conditions, " and "), what, s.block())})
	}
	return out
}

// suggestion is the built-in check that does what a command does.
type suggestion struct {
	kind       string
	to         netip.AddrPort
	named      bool          // the command says localhost
	limit      time.Duration // the shortest timeout in the command; 0: none
	path       string
	codes      string   // empty: the default
	conditions []string // under which the meaning is the same
}

func (s *suggestion) block() string {
	var b strings.Builder
	add := func(wanted bool, line ...any) {
		if wanted {
			b.WriteString("\n      " + fmt.Sprint(line...))
		}
	}
	web := s.path != ""
	add(true, s.kind, " {")
	add(s.to.Addr().String() != "127.0.0.1", "    connect_ip ", s.to.Addr())
	add(int(s.to.Port()) != defaultPorts[s.kind], "    connect_port ", s.to.Port())
	add(s.limit > 0, "    connect_timeout ", s.limit.Seconds())
	add(web, "    http_protocol 1.1")
	add(web && s.named, "    virtualhost localhost")
	add(s.kind == "SSL_GET" && s.named, "    enable_sni")
	add(web, "    url {")
	add(web, "        path ", s.path)
	add(s.codes != "", "        status_code ", s.codes)
	add(web, "    }")
	add(true, "}")
	return b.String()
}

var (
	// discardedOutput and exitOne are endings of a shell command that do not change whether it succeeds.
	discardedOutput = regexp.MustCompile(`( +[12]?> */dev/null| +2>&1)+$`)
	exitOne         = regexp.MustCompile(` *\|\| *exit 1$`)
	devTCP          = regexp.MustCompile(`^(?:(?::|true|echo|exec|cat *< */dev/null) +)?[3-9]?(?:<>|<|>) *` +
		`/dev/tcp/([^/]+)/(\d+)$`)
	plainWords = regexp.MustCompile(`^[\w ./:=-]+$`)
	// plainPath has no values in its query, which may be secrets, and nothing that the file would have to quote.
	plainPath = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*/?(\?[\w-]+)?$`)
)

func (s *suggestion) command(argv []string) bool {
	if len(argv) == 0 {
		return false
	}
	switch program, args := path.Base(argv[0]), argv[1:]; program {
	case "timeout":
		return len(args) > 1 && s.within(strings.TrimSuffix(args[0], "s")) && s.command(args[1:])
	case "sh", "dash", "bash":
		return len(args) == 2 && args[0] == "-c" && s.shell(args[1], program == "bash")
	case "curl":
		return s.curl(args)
	case "wget":
		return s.wget(args)
	case "nc", "ncat", "netcat":
		given, operands, ok := readOptions(args, "-z -v -n -4 -w=")
		s.kind = "TCP_CHECK"
		return ok && given["-z"] != "" && len(operands) == 2 && s.within(given["-w"]) &&
			s.target(operands[0], operands[1])
	}
	// Files written for keepalived 1, which ran scripts in a shell, have the bare redirection.
	line := strings.Join(argv, " ")
	return strings.HasPrefix(line, "<") && devTCP.MatchString(line) && s.shell(line, true)
}

func (s *suggestion) shell(line string, bash bool) bool {
	if bash {
		line = strings.ReplaceAll(line, " &>", " >")
	}
	line = discardedOutput.ReplaceAllString(exitOne.ReplaceAllString(strings.TrimSpace(line), ""), "")
	if m := devTCP.FindStringSubmatch(line); m != nil {
		s.kind = "TCP_CHECK"
		return bash && s.target(m[1], m[2])
	}
	return plainWords.MatchString(line) && s.command(strings.Fields(strings.TrimPrefix(line, "exec ")))
}

func (s *suggestion) curl(args []string) bool {
	given, operands, ok := readOptions(args, "-f,--fail -s,--silent -S,--show-error -k,--insecure -I,--head "+
		"-o,--output= -m,--max-time= --connect-timeout=")
	if s.codes = "200-599"; given["-f"] != "" {
		s.codes = "200-399"
	}
	return ok && len(operands) == 1 && discards(given["-o"]) && s.within(given["-m"]) &&
		s.page(operands[0], given["-k"] != "")
}

func (s *suggestion) wget(args []string) bool {
	given, operands, ok := readOptions(args, "-q,--quiet --spider --no-check-certificate -O,--output-document= "+
		"-T,--timeout= -t,--tries=")
	s.conditions = append(s.conditions, "the page does not redirect")
	return ok && len(operands) == 1 && discards(given["-O"]) && (given["-O"] != "" || given["--spider"] != "") &&
		s.within(given["-T"]) && s.page(operands[0], given["--no-check-certificate"] != "")
}

func discards(file string) bool { return file == "" || file == "-" || file == "/dev/null" }

// page takes a URL. An SSL_GET does not verify the certificate, so the command must not either.
func (s *suggestion) page(text string, insecure bool) bool {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.User != nil || u.Scheme != "http" && (u.Scheme != "https" || !insecure) {
		return false
	}
	if s.kind, s.path = "HTTP_GET", u.RequestURI(); u.Scheme == "https" {
		s.kind = "SSL_GET"
	}
	return plainPath.MatchString(s.path) && s.target(u.Hostname(), cmp.Or(u.Port(), strconv.Itoa(defaultPorts[s.kind])))
}

func (s *suggestion) target(host, port string) bool {
	if s.named = host == "localhost"; s.named {
		host, s.conditions = "127.0.0.1", append(s.conditions, "the service listens on 127.0.0.1")
	}
	addr, badHost := netip.ParseAddr(host)
	n, badPort := strconv.ParseUint(port, 10, 16)
	s.to = netip.AddrPortFrom(addr, uint16(n))
	return badHost == nil && badPort == nil && n > 0 && addr.IsLoopback() && addr.Zone() == "" && !addr.Is4In6()
}

// within notes a timeout in seconds, if there is one.
func (s *suggestion) within(seconds string) bool {
	if seconds == "" {
		return true
	}
	d, err := time.ParseDuration(seconds + "s")
	s.limit = min(cmp.Or(s.limit, d), d)
	return err == nil && d > 0 && d%time.Millisecond == 0 && strings.Trim(seconds, "0123456789.") == ""
}

// readOptions reads arguments as getopt_long(3) does. known lists the options: commas separate the names of one, and
// a final = means that it takes a value. given has each option's value, or "yes", under its first name.
func readOptions(args []string, known string) (given map[string]string, operands []string, ok bool) {
	options := strings.Fields(known)
	names := func(option string) []string { return strings.Split(strings.TrimSuffix(option, "="), ",") }
	given = map[string]string{}
	for len(args) > 0 {
		arg := args[0]
		if args = args[1:]; len(arg) < 2 || arg[0] != '-' {
			operands = append(operands, arg)
			continue
		}
		name, rest := arg[:2], arg[2:]
		if name == "--" {
			name, rest, _ = strings.Cut(arg, "=")
		}
		i := slices.IndexFunc(options, func(o string) bool { return slices.Contains(names(o), name) })
		if i < 0 {
			return nil, nil, false
		}
		switch key := names(options[i])[0]; {
		case !strings.HasSuffix(options[i], "="):
			if given[key] = "yes"; rest != "" { // more short options
				args = append([]string{"-" + rest}, args...)
			}
		case rest != "":
			given[key] = rest
		case len(args) > 0:
			given[key], args = args[0], args[1:]
		default:
			return nil, nil, false
		}
	}
	return given, operands, true
}
