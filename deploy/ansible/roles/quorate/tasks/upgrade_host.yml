- name: Check the other directors
  ansible.builtin.import_tasks: stop_on_failure.yml

- name: Require a healthy cluster before the upgrade
  ansible.builtin.command: "{{ _quorate_wait_healthy }}"
  changed_when: false
  when: not ansible_check_mode

- name: Install the new package, which upgrades clusterd in place
  ansible.builtin.import_tasks: package.yml

# The package only warns if the old clusterd keeps running, so try once more and fail with the reason.
- name: Require the new version and a healthy cluster after the upgrade
  ansible.builtin.shell: |
    set -e
    upgraded() {
      {{ _quorate_wait }} --for=quorum &&
        clusterctl member list | awk -v name={{ quorate_name | quote }} '$1 == name { print $NF }' |
        grep -qxF {{ quorate_version | quote }}
    }
    upgraded || { echo retried; clusterd --upgrade && upgraded; } ||
      { echo clusterd does not run version {{ quorate_version | quote }} >&2; exit 1; }
    {{ _quorate_wait_healthy }}
  register: _quorate_upgrade_result
  changed_when: "'retried' in _quorate_upgrade_result.stdout"
  when: not ansible_check_mode
