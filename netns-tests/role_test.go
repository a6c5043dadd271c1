package netnstests

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// The Ansible role's push drops no change that was made in the cluster since the role's last one.
func TestRoleKeepsClusterChanges(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "ansible-playbook")
	w := newWorld(t, "d1")
	w.form("d1")
	roles, err := filepath.Abs("../deploy/ansible/roles")
	w.check(err)
	playbook := w.write("push.yml", `- hosts: localhost
  gather_facts: false
  vars: {quorate_cluster: all, quorate_version: any, _quorate_hosts: [{host: localhost, name: d1, node: true, witness: false}]}
  tasks:
    - {set_fact: {_quorate_policy_result: {changed: false}}}
    - {include_role: {name: quorate, tasks_from: status, rolespec_validate: false}}
    - {include_role: {name: quorate, tasks_from: push, rolespec_validate: false}}
`)
	runs := 0
	play := func(template, vars, want string) {
		t.Helper()
		runs++
		out, _ := w.lab.Host("d1").Command(w.ctx, "sh", "-c", fmt.Sprintf("HOME=%s LC_ALL=C.UTF-8 PATH=%s:$PATH "+
			"QUORATE_SOCKET=%s ANSIBLE_ROLES_PATH=%s ANSIBLE_REMOTE_TMP=%[1]s ansible-playbook -i localhost, -c local --diff %[5]s "+
			"-e 'quorate_config=%s quorate_message=run%d %s' </dev/null", w.dir, filepath.Dir(program(t, "clusterctl")),
			w.socket("d1"), roles, playbook, w.write("conf.j2", template), runs, vars)).CombinedOutput()
		if w.Logf("run %d: %s", runs, out); !strings.Contains(string(out), want) {
			t.Fatalf("run %d does not print %q", runs, want)
		}
	}
	const pushed, unchanged, refused = "changed=1 ", "changed=0    unreachable=0    failed=0", "-e quorate_overwrite=true"
	edited := strings.Replace(poolConf, "lb_algo rr", "lb_algo lc", 1)
	play(poolConf, "", pushed)
	w.ctl("d1", "rs", "add", poolService, "127.0.1.1")
	play(edited, "", refused)
	play(strings.Replace(w.ctl("d1", "get"), "lb_algo rr", "lb_algo lc", 1), "", pushed)
	play(poolConf, "", pushed) // the role may undo its own changes
	play(poolConf, "", unchanged)
	w.ctl("d1", "push", "--if-rev=4", w.write("manual.conf", strings.Replace(poolConf, "lb_algo rr", "lb_algo wlc", 1)))
	play(edited, "", refused)
	play(edited, "quorate_overwrite=true", pushed)
}
