package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/internal/rules/sharedfault"
)

// A riskyFile has two instances, of which VI_1 tracks chk.
type riskyFile struct {
	keyword    string // of the track block
	line       string
	reversed   bool
	priorities [3]int
	setting    string // of both instances
	grouped    bool
	inGroup    bool // the track block stands in the group
	weights    bool // sync_group_tracking_weight
}

func riskyFiles() (list []riskyFile) {
	for _, keyword := range []string{"track_script", "track_process", "track_file"} {
		for _, line := range []string{"chk", "chk weight 0", "chk weight 0 reverse"} {
			for _, priorities := range [][3]int{{150, 100, 50}, {254, 3, 2}, {100, 100, 100}, {255, 100, 1}} {
				for _, setting := range []string{"", "nopreempt", "preempt_delay 300", "preempt_below 2"} {
					for place := range 3 {
						list = append(list, riskyFile{keyword: keyword, line: line, priorities: priorities,
							reversed: strings.HasSuffix(line, "reverse"), setting: setting,
							grouped: place > 0, inGroup: place == 2})
					}
				}
			}
		}
	}
	return list
}

func (f riskyFile) text() string {
	track := f.keyword + " {\n" + f.line + "\n}\n"
	text := map[string]string{
		"track_script":  "vrrp_script chk {\nscript /bin/true\ninterval 1\n}\n",
		"track_process": "vrrp_track_process chk {\nprocess nginx\n}\n",
		"track_file":    "track_file chk {\nfile /run/chk\nweight 0\n}\n"}[f.keyword]
	when := func(on bool, lines string) string { return map[bool]string{true: lines}[on] }
	text += when(f.grouped, "vrrp_sync_group G {\ngroup {\nVI_0\nVI_1\n}\n"+when(f.inGroup, track)+
		when(f.weights, "sync_group_tracking_weight\n")+"}\n")
	for n := range 2 {
		text += fmt.Sprintf("vrrp_instance VI_%d {\ninterface eth0\nvirtual_router_id %d\n%s\n%s"+
			"@d1 priority %d\n@d2 priority %d\n@d3 priority %d\nvirtual_ipaddress {\n10.0.0.%d\n}\n}\n",
			n, 50+n, f.setting, when(n == 1 && !f.inGroup, track),
			f.priorities[0], f.priorities[1], f.priorities[2], 101-n)
	}
	return text
}

var threeDirectors = []string{"d1", "d2", "d3"}

func sharedFaultNotes(t *testing.T, text string) config.Diagnostics {
	configs, found := config.Render("k", config.Files{"k": text}, threeDirectors)
	if found.HasErrors() {
		t.Fatalf("%s\n%s", found.Errors(), text)
	}
	return sharedfault.Notes(configs)
}

// follow makes the edits of a hint, as its reader would.
func (f riskyFile) follow(t *testing.T, hint string) riskyFile {
	_, steps, _ := strings.Cut(hint, ": ")
	for step := range strings.SplitSeq(steps, "; ") {
		var highest int
		switch line := regexp.MustCompile(`^write "(.*)" here$`).FindStringSubmatch(step); {
		case line != nil:
			f.line = line[1]
		case step == "move the line to a "+f.keyword+" block in vrrp_sync_group G":
			f.inGroup = true
		case step == "add sync_group_tracking_weight to vrrp_sync_group G":
			f.weights = true
		case strings.HasPrefix(step, "delete "+strings.TrimRight(f.setting, " 0123456789")+","):
			f.setting = ""
		case strings.HasSuffix(step, "the same priority and state BACKUP"):
			f.priorities = [3]int{100, 100, 100}
		case step == "write only 0 or 1 to the file":
		default:
			if _, err := fmt.Sscanf(step, "use priorities from 2 to %d", &highest); err != nil {
				t.Fatalf("cannot follow %q", step)
			}
			for k, p := range f.priorities {
				f.priorities[k] = min(max(p, 2), highest)
			}
		}
	}
	return f
}

// A riskyRun is a cluster that runs a riskyFile.
type riskyRun struct {
	*forecastRun
	file riskyFile
}

func startRisky(t *testing.T, f riskyFile) riskyRun {
	r := riskyRun{&forecastRun{schedule: newSchedule(t, 1)}, f}
	r.nodes = threeDirectors
	r.do("world nodes=(d1,d2,d3) seed=1")
	r.do("push\n%s", f.text())
	r.observer = newObserver(r.s.World())
	r.do("run 2s")
	r.set(false, r.nodes...)
	return r
}

// set makes the check fail or pass on some directors, and returns the owner once they have settled.
func (r riskyRun) set(fails bool, directors ...string) string {
	bad := map[bool]int{true: 1}[fails != r.file.reversed]
	for _, d := range directors {
		r.do("%s", map[string]string{
			"track_script":  fmt.Sprintf("script %s chk exit=%d", d, bad),
			"track_process": fmt.Sprintf("track %s chk count=%d", d, 1-bad),
			"track_file":    fmt.Sprintf("track %s chk number=%d", d, bad)}[r.file.keyword])
	}
	r.do("run 10s")
	return r.owner()
}

// Each file that gets the note loses its owner in a shared fault. After the hint's edits, it has no note, keeps
// its owner, and still fails over, even to the last director.
func TestSharedFaultRemedies(t *testing.T) {
	t.Parallel()
	testenv.Heavy(t)
	for _, f := range riskyFiles() {
		notes := sharedFaultNotes(t, f.text())
		if len(notes) != 1 || strings.Split(f.text(), "\n")[notes[0].Line-1] != f.line {
			t.Fatalf("notes %v for\n%s", notes, f.text())
		}
		if owner := startRisky(t, f).set(true, threeDirectors...); owner != "" {
			t.Fatalf("the note is false, because %s stays the owner of\n%s", owner, f.text())
		}
		safe := f.follow(t, notes[0].Hint)
		if notes := sharedFaultNotes(t, safe.text()); len(notes) > 0 {
			t.Fatalf("notes %v remain for\n%s", notes, safe.text())
		}
		r := startRisky(t, safe)
		expect := func(ok bool, what string) {
			if !ok {
				t.Fatalf("%s: the owner is %q\nhint: %s\n%s", what, r.owner(), notes[0].Hint, &r.script)
			}
		}
		first := r.owner()
		expect(slices.Contains(r.nodes, first), "at first")
		expect(r.set(true, r.nodes...) == first, "during the shared fault")
		expect(r.set(false, r.nodes...) == first, "after the shared fault")
		second := r.set(true, first)
		expect(second != first && slices.Contains(r.nodes, second), "after the owner's fault")
		third := r.set(true, second)
		expect(third != first && third != second && slices.Contains(r.nodes, third), "after the next fault")
		if f.setting != "" && f.priorities[0] != 255 {
			expect(r.set(false, first, second) == third, "after their recovery")
		}
	}
}

func TestFilesWithoutSharedFault(t *testing.T) {
	t.Parallel()
	risky := riskyFile{keyword: "track_script", line: "chk", priorities: [3]int{150, 100, 50}}
	for name, edit := range map[string][2]string{
		"the script has a weight":        {"interval 1", "weight -60"},
		"the script marks the primary":   {"interval 1", "primary"},
		"the VIP needs a lease":          {"vrrp_script", "cluster {\ntakeover quorum\n}\nvrrp_script"},
		"one director does not track it": {"\nchk\n", "\n@^d3 chk\n"},
	} {
		for _, risky.grouped = range []bool{false, true} {
			text := strings.Replace(risky.text(), edit[0], edit[1], 1)
			if notes := sharedFaultNotes(t, text); len(notes) > 0 {
				t.Errorf("%s: %v", name, notes)
			}
		}
	}
}
