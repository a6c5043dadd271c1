package hostconf

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const withScripts = `vrrp_script web {
    script /bin/true
}
vrrp_instance VI {
    interface eth0
    virtual_router_id 7
    priority 100
    authentication {
        auth_type PASS
        auth_pass secret
    }
    track_script {
        web
    }
    virtual_ipaddress {
        192.0.2.10/24
    }
    notify_master "/bin/echo master"
    notify_backup "/bin/echo backup"
}
`

func loadText(t *testing.T, text string) (f File, valid bool) {
	path := filepath.Join(t.TempDir(), "k.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f, found := Load("", path, "d1")
	return f, !found.HasErrors()
}

// lacksLine reports whether a line of an earlier Text is not in force in text.
func lacksLine(text, earlier string) bool {
	inForce := map[string]bool{"": true}
	for line := range strings.Lines(text) {
		inForce[strings.Trim(line, " {}\n")] = true
	}
	for line := range strings.Lines(earlier) {
		if !inForce[strings.Trim(line, " {}\n")] {
			return true
		}
	}
	return false
}

// No lost or extra brace or quote takes a line out of force unnoticed.
func TestLostLinesAreNamed(t *testing.T) {
	before, _ := loadText(t, withScripts)
	var edits []string
	for at, c := range withScripts {
		if strings.ContainsRune(`{}"`, c) {
			edits = append(edits, withScripts[:at]+withScripts[at+1:])
		} else if c == '\n' {
			edits = append(edits, withScripts[:at]+"\n}"+withScripts[at:])
		}
	}
	named := 0
	for _, text := range edits {
		f, valid := loadText(t, text)
		if !valid {
			continue
		}
		loses := len(f.Loses(before.Text)) > 0
		if loses != lacksLine(f.Text, before.Text) || len(f.Loses(f.Text)) > 0 {
			t.Errorf("Loses is %v for:\n%s", f.Loses(before.Text), f.Text)
		}
		if loses {
			named++
		}
	}
	if named < 10 {
		t.Errorf("only %d edits lose a line", named)
	}
	harmless := strings.Replace(withScripts, "priority 100", "priority 100\ngarp_interval 1", 1)
	if f, _ := loadText(t, harmless); f.Loses() != nil {
		t.Errorf("a harmless line counts: %v", f.Loses())
	}
}

// No stray quote, before or after any word, takes a line out of force unnoticed.
func TestStrayQuotesAreNamed(t *testing.T) {
	before, _ := loadText(t, withScripts)
	for _, word := range regexp.MustCompile(`\S+`).FindAllStringIndex(withScripts, -1) {
		for _, at := range word {
			f, valid := loadText(t, withScripts[:at]+`"`+withScripts[at:])
			if valid && lacksLine(f.Text, before.Text) && len(f.Loses(before.Text)) == 0 {
				t.Errorf("no line counts as lost in:\n%s", f.Text)
			}
		}
	}
}
