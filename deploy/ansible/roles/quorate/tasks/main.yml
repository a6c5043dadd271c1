# run_once and serial apply to a whole play, which may hold many clusters. So one host of each cluster
# (_quorate_first) acts for it, and steps for one director at a time are loops over turns.

- name: Inspect the hosts
  ansible.builtin.import_tasks: inspect.yml

- name: Install quorate and start clusterd
  ansible.builtin.include_tasks: install.yml
  when: not (_quorate_host.installed and _quorate_host.node and _quorate_host.active and _quorate_host.enabled)

- name: Read the status
  ansible.builtin.import_tasks: status.yml

- name: Add one director at a time
  ansible.builtin.include_tasks: join.yml
  loop: "{{ range(_quorate_joining | length) | list }}"
  loop_control:
    loop_var: _quorate_turn
  when: inventory_hostname in _quorate_joining

# A host without a policy allows everything, so creating the file would forbid all other scripts.
- name: Extend the script policy
  ansible.builtin.blockinfile:
    path: /etc/quorate/policy
    marker: "# {mark} quorate_policy, managed by Ansible"
    block: "{{ quorate_policy | join('\n') }}"
  register: _quorate_policy_result
  failed_when: _quorate_policy_result is failed and _quorate_policy_result.rc | default(0) != 257 # no such file
  when: quorate_policy | length > 0 or _quorate_host.has_policy_block

- name: Push the configuration
  ansible.builtin.include_tasks: push.yml
  when: quorate_config | length > 0 and inventory_hostname == _quorate_first

- name: Take over from keepalived
  ansible.builtin.include_tasks: keepalived.yml
  when:
    - quorate_replace_keepalived | bool and not quorate_witness | bool
    - _quorate_host.keepalived_active or _quorate_host.keepalived_enabled

- name: Upgrade the cluster
  ansible.builtin.include_tasks: upgrade.yml
  when: quorate_name in _quorate_outdated
