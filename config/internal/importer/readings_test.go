package importer_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
)

// trickyFile has a place for a trick at each <NAME>. <LATE> is a second global_defs.
const trickyFile = `global_defs {
<GLOBAL>
}
vrrp_script chk {
<SCRIPT>
script "/bin/check a"
<SCRIPT>
}
<TOP>
vrrp_instance VI {
interface lo0
virtual_router_id 5
<INSTANCE>
track_script {
chk
}
virtual_ipaddress {
192.0.2.1
}
<INSTANCE>
}
virtual_server 192.0.2.1 80 {
protocol TCP
real_server 192.0.2.2 80 {
<SERVER>
MISC_CHECK {
<MISC>
misc_path "/bin/misc a"
<MISC>
}
}
}
global_defs {
<LATE>
}
`

// tricks returns the lines that a place can get. <CMD> is a command, <WORD> a value, and <PAD> fills a line up to
// about keepalived's limit.
func tricks(place string) []string {
	global := []string{"router_id <WORD>", "notify_fifo /run/fifo\nrouter_id \"<PAD> notify_fifo_script /bin/evil #\"",
		"notify_fifo <FILE>",
		"notify_fifo /run/fifo\nnotify_fifo_script <CMD>", "script_user nobody", "script_user root",
		"notification_email {\n<WORD> <WORD>\n}", "notification_email {\n\"include\" /included.conf\n}",
		"notification_email {\n<WORD>\nnotify_fifo_script /bin/evil\n}", "dbus_service_name <WORD>"}
	return map[string][]string{
		"GLOBAL": global, "LATE": global,
		"SCRIPT": {"script <CMD>", `script "</dev/null;/bin/evil"`, "user nobody", "user root"},
		"MISC":   {"misc_path <CMD>", "user nobody", "user root"},
		"SERVER": {"notify_up <CMD>", "notify_down <CMD>"},
		"TOP": {"vrrp_script chk {\nscript <CMD>\n}", "vrrp_script <WORD> {\nscript <CMD>\n}",
			"vrrp_sync_group <WORD> {\ngroup {\nVI\n}\nnotify <CMD>\n}"},
		"INSTANCE": {"notify_master <CMD>", "notify_master <CMD>\nnotify_master /bin/evil", "notify <CMD>",
			"authentication {\nauth_type PASS\nauth_pass <WORD>\n}",
			"authentication {\nauth_type PASS\nauth_pass \"<PAD> } notify_stop /bin/evil #\"\n}"},
	}[place]
}

var trickyValues = map[string][]string{
	"WORD": {"a", "a", `"a b"`, `"include"`, `"includer"`, "/included.conf", `"}"`, `"{"`, `"a#b"`, `"a\"`, `a\`, `"@d1"`,
		`"$X=1"`, `"~SEQ(i,2)"`, `"a } b"`, "\"a\rb\"", `"it's"`, `"${_PWD}"`, `"$${E}{_PWD}"`},
	"FILE": {"/run/a", "/run/b", "run/c"},
	"CMD": {"/bin/ok", `"/bin/ok one two"`, `"/bin/ok 'one two' three"`, `'/bin/ok one'`, "/bin/ok nobody",
		`"/bin/ok one" nobody nogroup`, "/bin/ok root", "/bin/ok nosuchuser", `"/bin/ok \"one two\""`,
		`"/bin/ok \\x2f"`, `"/bin/ok \x41BC"`, `"/bin/ok a\0b"`, `"/bin/ok a#b"`, `"/bin/ok } b"`, `"/bin/ok $HOME"`,
		`"</dev/null"`, `"</dev/null;/bin/evil"`, `"</dev/null /bin/evil"`, `'/bin/ok "a'"'"'b"'`, "bin/ok",
		`"/bin/ok <PAD> /bin/evil"`},
}

var trickPlace = regexp.MustCompile(`<[A-Z]+>`)

// generateTricks returns the file of a seed.
func generateTricks(seed uint64) string {
	r := rand.New(rand.NewPCG(seed, 1))
	pick := func(list []string) string { return list[r.IntN(len(list))] }
	text := trickPlace.ReplaceAllStringFunc(trickyFile, func(place string) string {
		if r.IntN(5) > 0 {
			return ""
		}
		return pick(tricks(strings.Trim(place, "<>")))
	})
	for range 2 { // a value can contain <PAD>
		text = trickPlace.ReplaceAllStringFunc(text, func(name string) string {
			if name == "<PAD>" {
				return strings.Repeat("x", 970) + strings.Repeat(" ", r.IntN(80))
			}
			return pick(trickyValues[strings.Trim(name, "<>")])
		})
	}
	return "$E=\n" + text
}

// dumpedCommand matches a command in keepalived's dump. A vrrp_script has its user on a later line.
var dumpedCommand = regexp.MustCompile(`(?m)(?:script|Command|notify \w+) = ([<'].*?)(?:, uid:gid|$(?s:.*?)uid:gid =) (\d+)`)

// commandsIn returns the commands of a dump, each after its user ID.
func commandsIn(dump string) (commands []string) {
	for _, m := range dumpedCommand.FindAllStringSubmatch(dump, -1) {
		commands = append(commands, m[2]+" "+strings.TrimSpace(m[1]))
	}
	return commands
}

// commandsOf returns the commands that a script policy sees, in the same form. A shell would run all of a file test.
func commandsOf(cfg *config.Config) (commands []string) {
	for _, p := range cfg.Programs() {
		user, uid := p.User, "0"
		if user == "" {
			user = cfg.Global.ScriptUser.V
		}
		if user == "nobody" {
			uid = "65534"
		}
		command := "'" + strings.Join(p.Argv, "' '") + "'"
		if p.Argv[0][0] == '<' {
			command = "</dev/null"
		}
		commands = append(commands, uid+" "+command)
	}
	return commands
}

// Unless ForKeepalived reports an error, keepalived finds no include in its result, and no command, user or FIFO other
// than those that quorate has found in the source.
func TestTranslationHasOneReading(t *testing.T) {
	testenv.Need(t, "keepalived", "unshare", "ip", "ldd", "chroot")
	if !testenv.InUML(t, testenv.Guest{MemoryMB: 512, Timeout: 30 * time.Minute, Modules: []string{"ip_vs", "dummy"},
		Env: []string{testenv.SoakEnv, testenv.SoakPartsEnv}}) {
		return
	}
	j := newJail(t)
	if err := os.WriteFile(filepath.Join(j.root, "included.conf"), []byte("}\nrouter_id included\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	count := testenv.SoakSize(200, 6000)
	first := testenv.SoakSeeds(uint64(count))
	var refused, compared, commands int
	for seed := first; seed < first+uint64(count); seed++ {
		source := config.Files{"k": generateTricks(seed)}
		cfg, found := config.Parse("k", source, config.Options{ConfigID: "d1"})
		if found.HasErrors() {
			continue
		}
		text, _, found := config.ForKeepalived("k", source, config.Options{ConfigID: "d1"}, "/")
		if found.HasErrors() {
			refused++
			continue
		}
		dump, runs := j.dump(t, text, trickyFile+" /bin/ok /bin/evil")
		if !runs {
			continue
		}
		compared++
		var unchecked []string
		for _, command := range commandsIn(dump) {
			commands++
			command = strings.TrimSuffix(command, fmt.Sprintf(" '%s'", cfg.Global.NotifyFifo.Path.V))
			if !slices.Contains(commandsOf(cfg), command) {
				unchecked = append(unchecked, command)
			}
		}
		if m := regexp.MustCompile(`Global notify fifo = ([^,\n]*)`).FindStringSubmatch(dump); m != nil &&
			m[1] != cfg.Global.NotifyFifo.Path.V {
			unchecked = append(unchecked, m[0])
		}
		if strings.Contains(dump, "Router ID = included") {
			unchecked = append(unchecked, "the included file")
		}
		if len(unchecked) > 0 {
			t.Errorf("seed %d: keepalived finds %q, but quorate %q, in\n%s", seed, unchecked, commandsOf(cfg), text)
		}
	}
	t.Logf("%d files were refused; keepalived found %d commands in %d others", refused, commands, compared)
	if refused < count/10 || compared < count/3 || commands < 2*compared {
		t.Error("too few files or commands were compared")
	}
}
