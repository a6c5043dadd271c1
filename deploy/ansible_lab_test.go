package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
)

// roleLab is an Ansible control node with the role from a package, and the hosts of its inventory.
type roleLab struct {
	*hosts
	clusters [][]string // cluster "a" has the hosts a1, a2 and so on
	all      []string
	vars     []string // NAME=VALUE for every run
}

func clusterVIP(i int) string { return fmt.Sprint("192.0.2.", 201+i) }

// newRoleLab boots clusters of the given sizes. packages starts with the deb that supplies the role.
func newRoleLab(t *testing.T, sizes []int, packages []string) *roleLab {
	testenv.Need(t, "ansible-playbook", "keepalived", "rpmbuild", "dpkg-deb", "ping", "jq")
	l := &roleLab{}
	inventory := "[all:vars]\nquorate_package_dir=home\nquorate_config=keepalived.conf.j2\n"
	var boot []string
	for i, size := range sizes {
		name := string(rune('a' + i))
		inventory += fmt.Sprintf("[%s:vars]\nquorate_cluster=%[1]s\nvrid=%d\n", name, 201+i)
		if i%2 == 0 { // their template has a stop script
			inventory += "quorate_policy=['run /usr/bin/touch /run/stopped']\n"
		}
		inventory += "[" + name + "]\n"
		for n := range size {
			host, address := fmt.Sprint(name, n+1), fmt.Sprint("192.0.2.", len(boot)+1)
			inventory += host + " quorate_address=" + address + "\n"
			boot, l.all = append(boot, host+"="+address), append(l.all, host)
		}
		l.clusters = append(l.clusters, l.all[len(l.all)-size:])
	}
	l.hosts = freshHosts(t, boot...)
	sh(t, `cp testdata/ansible/* "$1"; cd "$1"; mv rpm-host.sh home; printf %s "$2" >inventory
dpkg-deb -x "$3" package; ln "${@:3}" home`, append([]string{l.dir, inventory}, packages...)...)
	return l
}

// playResult is the outcome of one run of ansible-playbook.
type playResult struct {
	*testing.T
	output          string
	changed, failed []string // failed includes unreachable
}

var (
	recapLine  = regexp.MustCompile(`(?m)^(\w+) +: ok=\d+ +changed=(\d+) +unreachable=(\d+) +failed=(\d+)`)
	roleSecret = regexp.MustCompile(`.{0,200}(hunter22|quorate1\.)`)
	sshChatter = regexp.MustCompile(`(?m)^(<|Using module|Pipelining|task path).*\n`)
)

// play runs the role with -vvv, at which Ansible prints the arguments of every module.
func (l *roleLab) play(args ...string) playResult {
	l.Helper()
	cmd := exec.CommandContext(l.Context(), "ansible-playbook",
		append([]string{"site.yml", "-vvv", "-e", strings.Join(l.vars, " ")}, args...)...)
	cmd.Dir = l.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + l.dir, "LC_ALL=C.UTF-8"}
	began := time.Now()
	out, err := cmd.CombinedOutput()
	r := playResult{T: l.T, output: sshChatter.ReplaceAllString(string(out), "")}
	recap := recapLine.FindAllStringSubmatch(r.output, -1)
	for _, m := range recap {
		if m[2] != "0" {
			r.changed = append(r.changed, m[1])
		}
		if m[3] != "0" || m[4] != "0" {
			r.failed = append(r.failed, m[1])
		}
	}
	if len(recap) == 0 || (err != nil) != (len(r.failed) > 0) {
		l.Fatalf("%v\n%s", err, r.output)
	}
	l.Logf("%5.1f s  ansible-playbook %s (%.1f s of CPU)", time.Since(began).Seconds(), strings.Join(args, " "),
		(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds())
	if leak := roleSecret.Find(out); leak != nil {
		l.Errorf("the output has a secret: %s", leak)
	}
	return r
}

// expect checks which hosts changed and which failed, and that the output has the given texts.
func (r playResult) expect(changed, failed []string, texts ...string) playResult {
	r.Helper()
	missing := slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(r.output, text) })
	if !slices.Equal(r.changed, changed) || !slices.Equal(r.failed, failed) || len(missing) > 0 {
		r.Fatalf("%s\nchanged %v, want %v; failed %v, want %v; missing from the output: %q", r.output,
			r.changed, changed, r.failed, failed, missing)
	}
	return r
}

// steps lists "TASK HOST" for the given hosts and the tasks that match a pattern, in the order in which
// they ran. TASK is the text that matched.
func (r playResult) steps(pattern string, hosts []string) string {
	var steps []string
	wanted, ran := regexp.MustCompile(pattern), regexp.MustCompile(`(?m)^(?:ok|changed): \[(\w+)`)
	for task := range strings.SplitSeq(r.output, "\nTASK ") {
		title, _, _ := strings.Cut(task, "\n")
		for _, m := range ran.FindAllStringSubmatch(task, -1) {
			if wanted.MatchString(title) && slices.Contains(hosts, m[1]) {
				steps = append(steps, wanted.FindString(title)+" "+m[1])
			}
		}
	}
	return strings.Join(steps, ", ")
}

// startKeepalived serves the VIP of cluster i with keepalived, as keepalived.conf.j2 does.
func (l *roleLab) startKeepalived(i int) {
	for n, host := range l.clusters[i] {
		l.must(host, fmt.Sprintf(`printf '%%s\n' 'global_defs {' 'script_user root' } 'vrrp_instance VI_1 {' `+
			`'interface eth0' 'virtual_router_id %d' 'priority %d' 'notify_stop "/usr/bin/touch /run/stopped"' `+
			`'authentication {' 'auth_type PASS' 'auth_pass hunter22' } 'virtual_ipaddress {' %s/24 } } `+
			`>/etc/keepalived/keepalived.conf && systemctl enable --now keepalived`, 201+i, 150-10*n, clusterVIP(i)))
	}
}
