# Step 3 of "Without the package" in docs/from-keepalived.md.
- name: Check the other directors
  ansible.builtin.import_tasks: stop_on_failure.yml

- name: Report that keepalived would be stopped
  ansible.builtin.debug:
    msg: would stop and disable keepalived
  changed_when: true
  when: ansible_check_mode

- name: Replace keepalived
  when: not ansible_check_mode
  block:
    - name: Run clusterctl take-over
      ansible.builtin.command: clusterctl take-over --timeout {{ quorate_timeout | int }}s
      changed_when: true

    - name: Check whether the VIPs now depend on keepalived.service
      ansible.builtin.stat:
        path: /var/lib/quorate/follows-keepalived
      register: _quorate_follows_result

    # take-over leaves a service alone that is enabled but not running.
    - name: Disable keepalived
      ansible.builtin.systemd:
        name: keepalived
        enabled: false
      when: not _quorate_follows_result.stat.exists
