- name: Read the state of the host
  ansible.builtin.command:
    cmd: /bin/sh
    stdin: "{{ lookup('ansible.builtin.file', role_path ~ '/files/inspect.sh') }}"
  register: _quorate_inspect_result
  changed_when: false
  check_mode: false
  # Renders the template here, because no_log would hide its errors in the next task.
  when: _quorate_config_text | length >= 0

- name: Share the state with the other hosts
  ansible.builtin.set_fact:
    _quorate_host: "{{ _quorate_inspect_result.stdout | from_json | combine(_quorate_settings) }}"
  vars:
    _quorate_settings:
      host: "{{ inventory_hostname }}"
      name: "{{ quorate_name }}"
      address: "{{ _quorate_endpoint }}"
      witness: "{{ quorate_witness | bool }}"
      common: "{{ [quorate_cluster, quorate_group, quorate_version, _quorate_config_text | hash('sha256')] }}"
  no_log: true # a short password could be guessed from the hash

- name: Collect the state of the cluster
  ansible.builtin.set_fact:
    _quorate_hosts: >-
      {{ _quorate_group | select('in', ansible_play_batch) | map('extract', hostvars)
         | selectattr('_quorate_host', 'defined') | map(attribute='_quorate_host') | list }}
  no_log: true

# Every host checks the whole cluster, so that a refusal stops all of them before any change.
- name: Compare the inventory with the hosts
  ansible.builtin.fail:
    msg: "{{ _quorate_refusals.split() | join(' ') }}"
  vars:
    _quorate_refusals: "{{ lookup('ansible.builtin.template', role_path ~ '/templates/refusals.j2') or '' }}"
  when: _quorate_refusals | trim | length > 0
