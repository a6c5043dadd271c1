# All hosts include every turn, which keeps the turns in order. Only one of them goes further.
- name: Upgrade the next director
  ansible.builtin.include_tasks: upgrade_host.yml
  when: quorate_name == _quorate_upgrade_order[_quorate_turn]
