# Step 4 of "Migrate a running pair" in docs/from-keepalived.md.
- name: Check the other directors
  ansible.builtin.import_tasks: stop_on_failure.yml

- name: Report that keepalived would be stopped
  ansible.builtin.debug:
    msg: would stop and disable keepalived
  changed_when: true
  when: ansible_check_mode

- name: Replace keepalived
  when: not ansible_check_mode
  vars:
    _quorate_vips: "{{ (_quorate_election_result.stdout | from_json).vips }}"
    _quorate_is_owner: "{{ quorate_name in _quorate_vips | map(attribute='owners') | flatten }}"
    # status advises a normal stop unless that would run stop scripts, which can undo clusterd's notify_master.
    _quorate_stop: |
      set -e
      systemctl disable keepalived
      {% if 'stop' not in (_quorate_election_result.stdout | from_json).problems | selectattr('case', 'defined')
            | selectattr('code', 'eq', 'vrrp.other-daemon') | map(attribute='case') | list %}
      if systemctl --quiet is-active keepalived; then
        systemctl kill -s STOP keepalived
        systemctl kill -s KILL keepalived
      fi
      {% endif %}
      systemctl stop keepalived
      if systemctl --quiet is-failed keepalived; then systemctl reset-failed keepalived; fi
  block:
    - name: Wait until every VIP has one owner in the cluster
      ansible.builtin.command: clusterctl status -o json
      register: _quorate_election_result
      until:
        - _quorate_election_result.rc == 0
        - _quorate_vips | selectattr('owner', 'undefined') | selectattr('peer', 'undefined') | list | length == 0
      retries: "{{ quorate_timeout | int // 2 + 1 }}"
      delay: 2
      changed_when: false

    - name: Stop keepalived on the backups
      ansible.builtin.shell: "{{ _quorate_stop }}"
      changed_when: true
      when: not _quorate_failed and not _quorate_is_owner

    - name: Check the other directors again
      ansible.builtin.import_tasks: stop_on_failure.yml

    - name: Stop keepalived on the owners
      ansible.builtin.shell: "{{ _quorate_stop }}"
      changed_when: true
      throttle: 1
      when: _quorate_is_owner
