- name: Order the upgrades so that VIP owners come last
  ansible.builtin.set_fact:
    _quorate_upgrade_order: >-
      {{ _quorate_due | reject('in', _quorate_owners) | list + _quorate_due | select('in', _quorate_owners) | list }}
  vars:
    _quorate_due: "{{ _quorate_hosts | map(attribute='name') | select('in', _quorate_outdated) | list }}"

- name: Upgrade one director at a time
  ansible.builtin.include_tasks: upgrade_turn.yml
  loop: "{{ range(_quorate_upgrade_order | length) | list }}"
  loop_control:
    loop_var: _quorate_turn
