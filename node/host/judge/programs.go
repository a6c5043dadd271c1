package judge

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"al.essio.dev/pkg/shellescape"

	"quorate/checker/probe"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/internal/spawn"
)

// Codes of what programs finds.
const (
	CodeNoProgram     = "script-missing"      // there is no such file, or no such user
	CodeNotRunnable   = "script-not-runnable" // it is there and would fail whenever it is run
	CodeUnsafeProgram = "unsafe-script"       // somebody else than root can change what root runs
	// enable_script_security is not set: Info for a script that was examined, Warning for one that was not found
	CodeNoSecurity    = "script-security"
	CodeNoDefaultUser = "script-user-missing" // enable_script_security makes keepalived drop scripts here
	CodeNoUser        = "unknown-user"        // script_user names nobody
	CodeNoSSLFile     = probe.CodeNoSSLFile   // a file of the SSL block cannot be read
	codeUnsafeFile    = "unsafe-argument"     // somebody else than root can change what such a program runs
)

// until is what happens while a program cannot be run (keepalived 2.2.7, measured).
var until = map[string]string{
	"vrrp_script": " (until this is fixed, VRRP instances ignore this vrrp_script, as in keepalived)",
	"MISC_CHECK": " (until this is fixed, the check is skipped and its real servers stay in service, " +
		"as in keepalived)",
}

// programs looks at every program the configuration runs as the worker that runs it would:
// whether it is there, whether its user may run it, and whether somebody else could change what
// root runs (keepalived's script security). The keyword of a finding is vrrp_script or MISC_CHECK
// when something is judged by the program.
func programs(e Errands, node string) (out config.Diagnostics) {
	id := spawn.IdentityOf(e.Global)
	nobody := false // script_user is of no use
	if u := e.Global.ScriptUser; u.Set {
		if _, err := spawn.Credential(config.Command{}, id); err != nil {
			nobody = true
			out = append(out, config.Diagnostic{Severity: config.Warning, Code: CodeNoUser, Pos: u.Pos,
				Keyword: "script_user",
				Message: fmt.Sprintf("scripts without an explicit user cannot be run on %s: %v", node, err),
				Hint:    "create the missing user or group on that host, or change script_user"})
		}
	}
	said := map[string]bool{}
	// the first that would run, the first that root would run but is missing, the first that names no user
	var found, missing, ownerless *config.Program
	seen := map[string]bool{} // thousands of checks may differ only in an address
	for _, c := range e.Programs {
		key := strings.Join(append(handedOn(c.Argv), c.Argv[0], c.User, c.Group), "\x00")
		if seen[key] {
			continue
		}
		seen[key] = true
		add := func(code, hint, format string, args ...any) {
			if text := fmt.Sprintf(format, args...); !said[text] { // one program may run several files
				said[text] = true
				out = append(out, config.Diagnostic{Severity: config.Warning, Code: code, Pos: c.Pos,
					Keyword: c.Block, Hint: hint, Message: text})
			}
		}
		if strings.HasPrefix(c.Argv[0], "<") {
			continue // a file that is to be readable, or not: that is the test
		}
		if ownerless == nil && c.User == "" {
			ownerless = &c
		}
		path, err := exec.LookPath(c.Argv[0])
		if err != nil {
			path = c.Argv[0] // it may be there, but not executable
		}
		st, err := os.Stat(path)
		if err != nil {
			path = c.Name() // the word may be an assignment of a secret
		}
		if err != nil && shellWords.MatchString(path) {
			add(CodeNoProgram, "move the command into a script in /etc/keepalived/"+until[c.Block],
				"%q is shell syntax rather than a program, so %s cannot run it", path, node)
			continue
		} else if err != nil {
			add(CodeNoProgram, "install it on that host"+until[c.Block], "script %s does not exist on %s",
				path, node)
			if cmp.Or(c.User, id.User, "root") == "root" {
				missing = cmp.Or(missing, &c)
			}
			continue
		}
		cred, err := spawn.Credential(c.Command, id)
		if err != nil && nobody && c.User == "" {
			continue // said above
		}
		if err != nil {
			add(CodeNoProgram,
				"create the missing user or group on that host, or run the script as an existing user (script_user)",
				"script %s cannot be run on %s: %v", path, node, err)
			continue
		}
		if found == nil && st.Mode().IsRegular() {
			found = &c // keepalived does not ask whether it could be run
		}
		if !st.Mode().IsRegular() || !mayRun(st, cred) {
			who := ""
			if cred != nil && st.Mode()&0o111 != 0 {
				who = " by its user"
			}
			hint := "chmod +x " + shellescape.Quote(path)
			add(CodeNotRunnable, hint+until[c.Block],
				"script %s is not executable%s on %s", path, who, node)
			continue
		}
		if line, lacks := scriptpolicy.Interpreter(path); lacks {
			hint := "install the interpreter, or fix the first line of the script" + until[c.Block]
			if strings.HasSuffix(line, "\r") {
				hint = "the script has Windows line endings; to convert them: sed -i 's/\\r$//' " + path
			}
			add(CodeNotRunnable, hint, "script %s needs the interpreter %q, which does not exist on %s", path, line, node)
			continue
		}
		if cred != nil && cred.Uid != 0 {
			continue
		}
		if weak := scriptpolicy.Trusted(path); weak != nil && id.Secure {
			add(CodeUnsafeProgram,
				"make the reported path owned and writable only by root (chown root, chmod go-w), or run "+
					"the script as another user",
				"enable_script_security forbids running %s as root on %s: %v", path, node, weak)
		} else if weak != nil {
			add(CodeUnsafeProgram,
				"make the reported path owned and writable only by root (chown root, chmod go-w), or run "+
					"the script as another user. If enable_script_security were set, clusterd would "+
					"refuse to run this script",
				"script %s runs as root on %s, but other users can modify the script: %v", path, node, weak)
		}
		for _, file := range handedOn(c.Argv) {
			if weak := scriptpolicy.Trusted(file); weak != nil {
				add(codeUnsafeFile,
					"make sure that only root can modify the file and every directory above it (chown "+
						"root, chmod go-w), or run the script as another user. enable_script_security "+
						"does not protect against this",
					"%s runs %s as root on %s, but other users can modify that file: %v", path, file, node, weak)
			}
		}
	}
	const hintSecurity = `add "enable_script_security" and "script_user NAME" to global_defs, before the ` +
		"first script in the file"
	if !id.Secure && found != nil { // a script that other users can modify has its own warning
		out = append(out, config.Diagnostic{Severity: config.Info, Code: CodeNoSecurity, Pos: found.Pos,
			Hint: hintSecurity, Message: "enable_script_security is not set. keepalived reports this as a " +
				"security violation, even if only root can modify the scripts"})
	}
	if !id.Secure && missing != nil {
		out = append(out, config.Diagnostic{Severity: config.Warning, Code: CodeNoSecurity, Pos: missing.Pos,
			Hint: hintSecurity, Message: fmt.Sprintf("enable_script_security is not set, so root would run %s even if "+
				"other users can modify it. That cannot be checked, because it is not on %s", missing.Name(), node)})
	}
	if id.Secure && id.User == "" && ownerless != nil { // keepalived 2.2.7, measured
		out = append(out, config.Diagnostic{Severity: config.Warning, Code: CodeNoDefaultUser,
			Pos: e.Global.EnableScriptSecurity.Pos, Keyword: "enable_script_security",
			Hint: "add \"script_user NAME\" to global_defs, before the first script in the file",
			Message: fmt.Sprintf(`%[2]s has no "keepalived_script" account, so quorate runs scripts as `+
				`root unless they name a user. keepalived would disable such scripts instead. One of them `+
				`is at %[1]s`, ownerless.Pos, node)})
	}
	return out
}

// shellWords begin commands that keepalived gives to no shell, as many tutorials have them.
var shellWords = regexp.MustCompile(`^(\[\[|[({!].*|if|for|while|until|case|cd|exit|source|\.)$`)

// interpreters run files that need not be executable.
var interpreters = regexp.MustCompile(`^([a-z]*sh|busybox|python[0-9.]*|perl|ruby|php|lua[0-9.]*|awk)$`)

// handedOn returns the files that a program gets to run, as in "/bin/sh /path/check.sh".
func handedOn(argv []string) (files []string) {
	reads := false
	for k, w := range strings.Fields(strings.Join(argv, " ")) { // also those of sh -c "..."
		if k > 0 && filepath.IsAbs(w) {
			if st, err := os.Stat(w); err == nil && st.Mode().IsRegular() && (reads || st.Mode()&0o111 != 0) {
				files = append(files, w)
			}
		}
		reads = reads || interpreters.MatchString(filepath.Base(w))
	}
	return files
}

// mayRun says whether the permissions of a file let somebody run it; nil is root.
func mayRun(st os.FileInfo, cred *syscall.Credential) bool {
	sys, ok := st.Sys().(*syscall.Stat_t)
	switch m := st.Mode().Perm(); {
	case cred == nil || cred.Uid == 0 || !ok:
		return m&0o111 != 0
	case sys.Uid == cred.Uid:
		return m&0o100 != 0
	case sys.Gid == cred.Gid:
		return m&0o010 != 0
	default:
		return m&0o001 != 0
	}
}
