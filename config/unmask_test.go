package config

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorate/config/internal/schema"
)

// Every way to write a command, after every keyword that takes one, in every kind of line.
func TestArgumentsAreNotShown(t *testing.T) {
	commands := []string{`"/x s3cr3t"`, `"/x 10.0.0.1 6379 s3cr3t" nobody`, `"/x -p s3cr3t" # why`, `/x s3cr3t`,
		`/x -p y s3cr3t`, `"/x" s3cr3t`, `'/x a s3cr3t'`, `"x.sh s3cr3t"`, `"PW=s3cr3t /x"`, `PW=s3cr3t /x`,
		`"/usr/bin/env PW=s3cr3t /x"`, `"/bin/sh -c 'a | b s3cr3t'"`, `"/bin/sh -c \"a #s3cr3t\""`, `"/bin/sh -c "a s3cr3t""`,
		`"/x a#s3cr3t"`, `/x a#s3cr3t`, `"/x { s3cr3t }"`, `"/x s3cr3t`, `"/x 's3cr3t"`, `"'/x s3cr3t'"`, `"/x;s3cr3t"`,
		"\"/x\ts3cr3t\"\r", `" /x s3cr3t "`, `"/x s3cr3t";`, `"/x $A"`, `"/x ${B}x"`, `$C`, `"$C"`, `$D`, `"$E"`, `“/x s3cr3t”`}
	lines := []string{"%s %s", "@d1 %s %s", "@d2 %s %s", "# %s %s", "!%s %s", "// %s %s", "%sx %s", "$L=%s %s\n$L",
		"$L= \\\n %s %s\n$L"}
	variables := map[string]string{"$A": "$A=s3cr3t\n", "${B}": "$Z=s3cr3t\n$B=$Z\n", "$C": "$C=/x s3cr3t\n",
		"$D": "$D=\"/x s3cr3t\"\n", "$E": "$Y=x s3cr3t\n$E=/bin/$Y\n"}
	blocks := map[string]string{"global_defs": "global_defs {\n%\n}\n", "vrrp_script": "vrrp_script s {\n%\n}\n",
		"vrrp_track_process": "vrrp_track_process p {\n%\n}\n", "vrrp_sync_group": "vrrp_sync_group g {\n%\n}\n",
		"vrrp_instance": "vrrp_instance i {\n%\n}\n", "virtual_server": "virtual_server 10.0.0.1 80 {\n%\n}\n",
		"virtual_server.real_server": "virtual_server 10.0.0.1 80 {\nreal_server 10.0.0.2 80 {\n%\n}\n}\n"}
	blocks["virtual_server.real_server.MISC_CHECK"] = strings.Replace(blocks["virtual_server.real_server"], "%", "MISC_CHECK {\n%\n}", 1)
	turn := 0
	for _, k := range Keywords() {
		if !slices.Contains(schema.CommandKeywords(), k.Name) {
			continue
		}
		for _, command := range commands {
			for _, line := range lines {
				if turn++; k.Name != "script" && turn%11 != 0 {
					continue
				}
				text := strings.Replace(blocks[k.Block], "%", fmt.Sprintf(line, k.Name, command), 1)
				for name, definition := range variables {
					if strings.Contains(command, name) {
						text = definition + text
					}
				}
				if text == "" {
					t.Fatalf("no example of the block %q", k.Block)
				}
				checkShown(t, text, text)
			}
		}
	}
}

const storedSecrets = `$T=s3cr3t1
$DIR=/etc/keepalived
$PW=s3cr3tE
$OLD=s3cr3tF
global_defs {
    smtp_server 10.0.0.25
    smtp_auth lb s3cr3t2
}
cluster {
    webhook slack https://h.example/s3cr3t3
    webhook slack https://h.example/s3cr3t4
    webhook json https://h.example/s3cr3tG severity info
    webhook json https://h.example/s3cr3tH severity critical
    fence on
}
vrrp_instance A {
    priority 100
    authentication { auth_pass s3cr3t5 }
    notify_master "${DIR}/move.sh --token ${T}" root
    @d1 notify_fault "/x s3cr3t6"
    @d2 notify_fault "/x s3cr3t7"
    # notify_stop "/x s3cr3t8"
    notify_stop "/x s3cr3t9" # at the end
}
vrrp_instance B {
    notify_master "${DIR}/move.sh s3cr3tA"
    notify_fault "/x ${PW}"
}
# ********
# ********
# ******** services ********
include services.conf
`

const storedServices = `virtual_server 10.0.0.1 80 {
    real_server 10.0.0.2 80 {
        MISC_CHECK { misc_path "/check s3cr3tB" }
    }
    real_server 10.0.0.3 80 {
        HTTP_GET {
            url { path /h?s3cr3tC
                status_code 200 }
            url { path /h?s3cr3tD
                status_code 204 }
        }
    }
}
`

// An edit of the masked text has the effect of the same edit of the real text, or is refused.
func TestRestoreSecrets(t *testing.T) {
	stored := Files{"k": storedSecrets, "services.conf": storedServices}
	plain, _ := Inline("k", stored)
	untagged, _ := Inline("k", MaskSecrets(stored))
	vaults := []Vault{{Name: "7", ID: "a", Main: "k", Files: stored}}
	masked, _ := Inline("k", TagSecrets(vaults[0]))
	set := func(pattern, to string) func(string) string {
		return func(text string) string { return regexp.MustCompile(pattern).ReplaceAllString(text, to) }
	}
	removeTwin := set(`(    webhook slack.*\n)(    webhook slack)`, "$2")
	replace := func(pairs ...string) func(string) string { return strings.NewReplacer(pairs...).Replace }
	// lines passes the text from the line with from to the line before the one with to through edit.
	lines := func(from, to string, edit func(before, part, after string) string) func(string) string {
		return func(text string) string {
			i := strings.LastIndexByte(text[:strings.Index(text, from)], '\n') + 1
			j := strings.LastIndexByte(text[:i+strings.Index(text[i:], to)], '\n') + 1
			return edit(text[:i], text[i:j], text[j:])
		}
	}
	toEnd := func(before, part, after string) string { return before + after + part }
	remove := func(before, _, after string) string { return before + after }
	commentOut := func(before, part, after string) string {
		return before + "#" + strings.ReplaceAll(strings.TrimSuffix(part, "\n"), "\n", "\n#") + "\n" + after
	}
	swapURLs := lines("url {", "        }\n    }\n}", func(before, part, after string) string {
		l := strings.SplitAfter(part, "\n")
		return before + strings.Join(l[2:], "") + l[0] + l[1] + after
	})
	for name, edit := range map[string]func(string) string{
		"nothing":            replace(),
		"priority":           replace("priority 100", "priority 90"),
		"layout":             replace("    ", "\t", "B {", "B\n{", "MISC_CHECK { ", "MISC_CHECK {\n"),
		"comment":            replace("at the end", "last"),
		"beside twins":       replace("fence on", "fence off"),
		"one of twin blocks": replace("204", "200-299"),
		"new server":         replace("    real_server 10.0.0.3", "    real_server 10.0.0.9 80 {\n    }\n    real_server 10.0.0.3"),
		"new script":         replace("priority 100", "priority 100\nnotify_backup \"/y mine\""),
		"blocks reordered":   lines("vrrp_instance A", "vrrp_instance B", toEnd),
		"twins reordered":    swapURLs,
		"server removed":     lines("10.0.0.2 ", "10.0.0.3", remove),
		"server commented":   lines("10.0.0.2 ", "10.0.0.3", commentOut),
		"old line removed":   lines("# notify_stop", "at the end", remove),
		"first twin removed": removeTwin,
		"both twins changed": replace("status_code 20", "status_code 30"),
		"webhook removed":    set(`.* severity info\n`, ""),
		"webhook replaced":   set(`\S+ severity info`, "https://mine.example/ severity warning"),
		"variable replaced":  set(`PW=.*`, "PW=mine"),
		"variable left over": lines("${DIR}/move.sh", "@d1", remove),
		"another director":   replace("@d1", "@d3"),
		"instance renamed":   replace("vrrp_instance B", "vrrp_instance C"),
		"script's server":    replace("10.0.0.2 ", "10.0.0.9 "),
		"old for new":        set(`# (notify_stop.*\n).*\n`, "$1"),
		"old line uncovered": replace(`# notify_stop`, `notify_stop`),
		"old and new":        replace("# notify_stop", "notify_stop", "    notify_stop", "# notify_stop"),
		"severities swapped": replace("severity info", "severity critical", "severity critical", "severity info"),
		"password commented": set(`(smtp_auth.*)`, "# $1"),
		"a comment added":    set(`(webhook slack.*)`, "$1 # ops"),
		"an asterisk lost":   replace("********-", "*******-"),
		"line commented":     replace("@d1 notify_fault", "# @d1 notify_fault"),
	} {
		got, ds := RestoreSecrets("f", Files{"f": edit(masked)}, vaults, []string{"d1"})
		if len(ds) > 0 || got["f"] != edit(plain) {
			t.Errorf("%s: %s\n%s", name, ds.Text(nil), got["f"])
		}
	}
	if got, ds := RestoreSecrets("k", TagSecrets(vaults[0]), vaults, nil); len(ds) > 0 || got["services.conf"] != storedServices {
		t.Errorf("several files: %s\n%s", ds.Text(nil), got)
	}
	for name, edit := range map[string]func(string) string{
		"another program":       replace("/check", "/leak"),
		"another keyword":       replace("@d1 notify_fault", "@d1 notify_backup"),
		"another server":        replace("10.0.0.3 ", "10.0.0.9 "),
		"a comment's program":   replace(`# notify_stop "/x`, `# notify_stop "/leak`),
		"a comment's argument":  set(`(# notify_stop.*)"`, `$1 -v"`),
		"in prose":              set(`# notify_stop "/x`, "# see"),
		"a list entry":          set(`(@d1 notify_fault.*)`, "track_script {\n$1\n}"),
		"an unused one renamed": set(`\$PW=.*\n\$OLD`, "$$PW"),
		"a mistyped tag":        replace("-7-1-", "-7-2-"),
		"a shortened tag":       set(`(PW=)\*(.*).`, "$1$2"),
		"seven asterisks":       set(`PW=.*`, "PW=*******"),
		"nine asterisks":        set(`/check [^"]*`, "/check *********"),
		"no tags":               func(string) string { return untagged },
		"another target":        replace("HTTP_GET {", "HTTP_GET {\nconnect_ip 10.0.0.9"),
		"another mail server":   replace("10.0.0.25", "10.0.0.9"),
		"another directory":     replace("$DIR=/etc/keepalived", "$DIR=/tmp"),
		"one more argument":     set(`/check [^"]*`, "$0 -v"),
		"a readable field":      replace("priority 100", "priority ********"),
		"a readable variable":   replace("fence on", "fence $T"),
		"a future director":     replace("fence on", "@d9 fence $T"),
		"a file name":           replace("fence on", "include $T"),
		"a condition":           replace("fence on", "$C=@$T fence on\n$C"),
		"a line as a variable":  replace(`    @d1 notify_fault`, "$X= \\\n@d1 notify_fault", "    @d2", "foo {\n$X\n}\n@d2"),
		"an unused variable":    replace("fence on", "fence $OLD"),
		"as an argument":        replace("priority 100", `notify_backup "/leak $OLD "`),
		"a variable beside one": set(`\$T=.*`, "$$T=mine"),
		"untagged twin removed": func(string) string { return removeTwin(untagged) },
		"untagged old for new":  func(string) string { return set(`# (notify_stop.*\n).*\n`, "$1")(untagged) },
		"untagged twins moved":  func(string) string { return swapURLs(untagged) },
	} {
		_, ds := RestoreSecrets("f", Files{"f": edit(masked)}, vaults, []string{"d1"})
		if text := ds.Text(nil); !ds.HasErrors() || ds[0].Line == 0 || ds[0].Hint == "" || strings.Contains(text, "s3cr3t") {
			t.Errorf("%s: %q", name, text)
		}
	}
	for name, other := range map[string][]Vault{"gone": nil, "another cluster's": {{Name: "7", ID: "b", Main: "k", Files: stored}}} {
		if _, ds := RestoreSecrets("f", Files{"f": masked}, other, nil); !strings.Contains(ds.Text(nil), "does not have") {
			t.Errorf("the generation is %s: %s", name, ds.Text(nil))
		}
	}
	if again, _ := Inline("k", TagSecrets(Vault{Name: "7", Main: "k", Files: TagSecrets(vaults[0])})); again != masked {
		t.Errorf("an operator's get changes the tags:\n%s", again)
	}
	damaged := Files{"k": "vrrp_script s {\n script \"/x --token ********\"\n}\n"}
	if _, ds := Parse("k", damaged, Options{}); ds.HasErrors() {
		t.Errorf("a generation that was stored with a mask does not open: %s", ds.Text(nil))
	}
	vault := Vault{Name: "1", Main: "k", Files: damaged}
	if _, ds := RestoreSecrets("k", TagSecrets(vault), []Vault{vault}, nil); !strings.Contains(ds.Text(nil), "has a mask itself") {
		t.Error("a stored mask is stored again")
	}
}

// editedLine is a line as get prints it, and as it is meant.
type editedLine struct{ masked, real string }

const similarLines = `$V1=s3cr3tV1
$V2=s3cr3tV2
$V3=s3cr3tV3
cluster { webhook slack https://h.example/s3cr3tW1 severity info }
cluster { webhook slack https://h.example/s3cr3tW2 severity critical }
vrrp_script n1 { script "/ok.sh --pw s3cr3tA" }
vrrp_script n2 { script "/ok.sh --pw s3cr3tB" }
vrrp_script n3 { script "/ok.sh s3cr3tNEW" } # was: script "/ok.sh s3cr3tOLD"
# vrrp_script n4 { script "/ok.sh --pw s3cr3tC" }
vrrp_script n5 { script "/other.sh $V1 " }
vrrp_script n6 { script "/other.sh $V2 " }
vrrp_instance I { notify_master "/ok.sh --pw s3cr3tD" }
`

// editAtRandom makes one edit. safe is false if the edit may give a secret another use.
func editAtRandom(rnd *rand.Rand, lines []editedLine) (_ []editedLine, safe bool) {
	i, j := rnd.IntN(len(lines)), rnd.IntN(len(lines))
	isVariable := strings.Contains(lines[i].real, "$V")
	set := func(pattern, to string) {
		re := regexp.MustCompile(pattern)
		lines[i] = editedLine{re.ReplaceAllString(lines[i].masked, to), re.ReplaceAllString(lines[i].real, to)}
	}
	switch rnd.IntN(9) {
	case 0:
		return slices.Delete(lines, i, i+1), !isVariable
	case 1:
		return slices.Insert(lines, j, lines[i]), !isVariable
	case 2:
		lines[i], lines[j] = lines[j], lines[i]
		return lines, !isVariable && !strings.Contains(lines[i].real, "$V")
	case 3:
		set(`^`, "# ")
	case 4:
		set(`^# `, "")
	case 5:
		set(` n\d `, fmt.Sprintf(" n%d ", rnd.IntN(7)))
		set(`^\$V\d`, fmt.Sprintf("$$V%d", 1+rnd.IntN(3)))
	case 6:
		set(`severity \w+`, "severity "+[]string{"info", "warning", "critical"}[rnd.IntN(3)])
	case 7:
		set(`script "[^"]*" } # was: (.*)`, "$1 }")
	case 8:
		set(`/ok\.sh`, "/leak")
		return lines, false
	}
	return lines, !isVariable
}

// Whatever is done to similar lines, and however often the file is pushed, each line gets its own secret.
func TestSecretsFollowTheirLines(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		vaults := []Vault{{Name: "1", Main: "k", Files: Files{"k": similarLines}}}
		var lines []editedLine
		get := func(v Vault) {
			lines = nil
			masked := strings.Split(TagSecrets(v)["k"], "\n")
			for i, text := range strings.Split(v.Files["k"], "\n") {
				lines = append(lines, editedLine{masked[i], text})
			}
		}
		get(vaults[0])
		for push, allSafe := 2, true; push < 6; push++ {
			for range rnd.IntN(3) {
				var safe bool
				lines, safe = editAtRandom(rnd, lines)
				allSafe = allSafe && safe
			}
			var masked, want string
			for _, l := range lines {
				masked, want = masked+l.masked+"\n", want+l.real+"\n"
			}
			got, ds := RestoreSecrets("k", Files{"k": masked}, vaults, nil)
			if text := ds.Text(nil); ds.HasErrors() {
				if allSafe || ds[0].Line == 0 || ds[0].Hint == "" || strings.Contains(text, "s3cr3t") {
					t.Fatalf("seed %d: %s\n%s", seed, text, want)
				}
				break
			}
			if got["k"] != want || strings.Contains(want, "/leak") || strings.Contains(MaskSecrets(got)["k"], "s3cr3t") {
				t.Fatalf("seed %d: stored\n%s\nfor\n%s", seed, got["k"], want)
			}
			if vaults = append(vaults, Vault{Name: fmt.Sprint(push), Main: "k", Files: got}); rnd.IntN(2) == 0 {
				get(vaults[len(vaults)-1])
			}
		}
	}
}

// People hide a password in a comment with asterisks of their own.
func TestAsterisksInCommentAreNoMask(t *testing.T) {
	for text, want := range map[string]bool{"# auth_pass *****\n": false, "auth_pass *****\n": true} {
		if got := HasMasks(Files{"k": text}); got != want {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
