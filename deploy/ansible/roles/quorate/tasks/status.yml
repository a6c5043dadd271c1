- name: Wait for cluster quorum and read the status
  ansible.builtin.shell: "{{ _quorate_wait }} --for=quorum && clusterctl status -o json"
  register: _quorate_status_result
  changed_when: false
  check_mode: false
  when:
    - inventory_hostname == _quorate_first
    - not ansible_check_mode or (_quorate_host.node | length > 0 and _quorate_host.active)
