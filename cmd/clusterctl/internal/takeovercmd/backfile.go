package takeovercmd

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
	"quorate/cmd/clusterctl/internal/input"
	"quorate/config"
	"quorate/config/diff"
	"quorate/internal/base/durable"
	"quorate/internal/program/dropin"
	"quorate/internal/program/hostconf"
)

// backupSuffix ends the name under which a replaced keepalived.conf stays.
const backupSuffix = ".before-leave"

// keepalivedFile is the configuration that keepalived gets.
type keepalivedFile struct {
	Path string
	// text is empty if the file at Path says the same already.
	text    string
	scripts config.Files
	quiet   string // the configuration without notifications
	cfg     *config.Config
	written bool
	// included are the files that the one at Path includes, and created the scripts that did not exist.
	included, created []string
	dropped           []hostconf.ForeignPath
	// unclear has an error for each line of text that keepalived could read differently from quorate.
	unclear config.Diagnostics
	// own is the plan to keep the file at Path, if keepalived can run that.
	own *keepalivedFile
}

// unconfinedDir is where the distributions with SELinux want keepalived's scripts. Elsewhere, the policy lets a
// script neither run ping nor connect to a database.
const unconfinedDir = "/usr/libexec/keepalived"

// scriptDir returns the directory for the scripts that replace the built-in checks of a file.
func scriptDir(path string) string {
	if unix.Access(unconfinedDir, unix.W_OK) == nil && path == dropin.ConfigFile {
		return unconfinedDir
	}
	return filepath.Dir(path)
}

// planFile translates what a director reads. It changes nothing. configID is that of the keepalived to come.
func planFile(c *cli.Session, main string, src config.Source, director, path, configID string,
	force bool) (f keepalivedFile, err error) {
	text, scripts, found := config.ForKeepalived(main, src, config.Options{ConfigID: director}, scriptDir(path))
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		for _, program := range []string{"curl", "bash", "ping"} {
			if _, err := exec.LookPath(program); err != nil && strings.Contains(scripts[name], program+" -") {
				return f, api.Errorf(api.CodeConflict, "nothing was changed: the script that replaces a built-in "+
					"check needs %s", program).WithHint("install %s, and try again", program)
			}
		}
	}
	unclear, found := hostconf.SplitTwoReadings(found)
	if lost := errorsIn(found); force {
		for k := range lost {
			lost[k].Severity, lost[k].Hint = config.Warning, "because of --force, keepalived runs without it"
		}
		input.ShowDiagnostics(c.Err, lost, src)
	} else if len(lost) > 0 {
		return f, input.Invalid(c, lost, src, "nothing was changed, because keepalived would behave differently. "+
			"Follow the hints above, or add --force to go without these lines")
	}
	own, found := hostconf.Load("", path, configID)
	text, dropped := hostconf.WithoutForeignPaths(text, own.Text)
	f = keepalivedFile{Path: path, text: withBash(text), scripts: scripts, dropped: dropped, unclear: errorsIn(unclear)}
	f.quiet = withoutNotifications(f.text)
	f.cfg, _ = config.Parse(path, config.Files{path: text}, config.Options{})
	f.included = slices.DeleteFunc(slices.Sorted(maps.Keys(own.Stamp.Files)), func(p string) bool { return p == path })
	if found.HasErrors() || own.Text == "" {
		return f, nil
	}
	files := config.Files{path: own.Text}
	ownText, _, notes := config.ForKeepalived(path, files, config.Options{}, "")
	if _, foreign := hostconf.SplitTwoReadings(notes); len(foreign) == 0 {
		f.own = &keepalivedFile{Path: path, quiet: withoutNotifications(ownText)}
		f.own.cfg, _ = config.Parse(path, files, config.Options{})
		// The comparison leaves out ignored keywords, so keepalived must see nothing of the other text.
		if len(diff.Of(f.own.cfg, f.cfg)) == 0 && f.text == text {
			return *f.own, nil
		}
	}
	trusted := strings.FieldsFunc(ownText, func(r rune) bool { return r == '\n' }) // root wrote these
	f.unclear = slices.DeleteFunc(f.unclear, func(d config.Diagnostic) bool { return slices.Contains(trusted, d.Instead) })
	return f, nil
}

func errorsIn(found config.Diagnostics) config.Diagnostics {
	return slices.DeleteFunc(slices.Clone(found), func(d config.Diagnostic) bool { return d.Severity != config.Error })
}

// bash runs the commands that test a port by opening it. keepalived gives them to /bin/sh, which may lack that feature.
const bash, portTest = "/bin/bash", `</dev/(?:tcp|udp)/[\w.:-]+/\w+`

var (
	portTestLine     = regexp.MustCompile(`(?m)^( *(?:script|misc_path)) "?(` + portTest + `)"?$`)
	portTestWithBash = regexp.MustCompile(`^` + bash + "\x00-c\x00" + portTest + `$`)
)

// withBash returns a result of config.ForKeepalived in which such commands work.
func withBash(text string) string {
	if sh, _ := filepath.EvalSymlinks("/bin/sh"); filepath.Base(sh) == "bash" {
		return text
	}
	return portTestLine.ReplaceAllString(text, `$1 "`+bash+` -c '$2'"`)
}

// withoutNotifications returns a result of config.ForKeepalived without the lines that make a starting keepalived
// run scripts, send mail, flush the IPVS table or wait. keepalived obeys the last two only at its start.
func withoutNotifications(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		keyword, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		notifies := strings.HasPrefix(keyword, "notify") || strings.Contains(keyword, "_notify_fifo") ||
			slices.Contains([]string{"quorum_up", "quorum_down", "smtp_server", "startup_script"}, keyword)
		disturbs := strings.HasPrefix(keyword, "lvs_flush") || keyword == "vrrp_delay_after_boot"
		if !notifies && !disturbs {
			out.WriteString(line)
		}
	}
	return out.String()
}

// write installs the file and its scripts.
func (f *keepalivedFile) write() error {
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
		return err
	}
	f.unmask() // after a command that was killed
	for path, text := range f.scripts {
		if _, err := os.Lstat(path); err != nil {
			f.created = append(f.created, path)
		}
		if err := errors.Join(durable.ReplaceFile(path, []byte(text)), os.Chmod(path, 0o755)); err != nil {
			return err
		}
	}
	if f.text == "" {
		return nil
	}
	if _, err := os.Lstat(f.Path); err == nil {
		_ = os.Remove(f.Path + backupSuffix)
		if err := os.Link(f.Path, f.Path+backupSuffix); err != nil {
			return err
		}
		f.written = true
	}
	return durable.ReplaceFile(f.Path, []byte(f.text))
}

// restore undoes write.
func (f *keepalivedFile) restore() {
	// If the rename fails, the file has what clusterd runs, which is no harm.
	if f.unmask(); f.written && os.Rename(f.Path+backupSuffix, f.Path) == nil {
		for _, path := range f.created {
			_ = os.Remove(path)
		}
	}
}

// test has the installed keepalived check the file that was written.
func (f *keepalivedFile) test(program string) error {
	const invalid = 5 // 6 is a remark about script security, which hides other findings
	out, err := exec.Command(program, "-t", "-f", f.Path).CombinedOutput()
	if exit := (*exec.ExitError)(nil); f.text != "" && errors.As(err, &exit) && exit.ExitCode() == invalid {
		return fmt.Errorf("keepalived -t finds errors in the configuration (to ignore them, add --force): %.1000s",
			strings.TrimSpace(string(out)))
	}
	return nil
}

// mask shows keepalived the file without notifications, because it notifies BACKUP at its start even on the owner.
// A reload then adds them silently. Unlike an edit, a mount does not outlast a crash of the host.
func (f *keepalivedFile) mask() error {
	if err := durable.WriteSynced(f.maskPath(), []byte(f.quiet)); err != nil {
		return err
	}
	return syscall.Mount(f.maskPath(), f.Path, "", syscall.MS_BIND, "")
}

// maskPath is the file that mask mounts. It keeps its name, or keepalived would refuse it. It lies beside the
// configuration to get the same SELinux type, and matches no usual include.
func (f *keepalivedFile) maskPath() string {
	return filepath.Join(filepath.Dir(f.Path), ".quorate-quiet")
}

func (f *keepalivedFile) unmask() {
	mask, err := os.Stat(f.maskPath())
	if is, _ := os.Stat(f.Path); err == nil && os.SameFile(is, mask) {
		_ = syscall.Unmount(f.Path, syscall.MNT_DETACH)
	}
	_ = os.Remove(f.maskPath())
}
