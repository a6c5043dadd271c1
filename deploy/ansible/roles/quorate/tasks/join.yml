# Hosts take turns, because replacing a member revokes all other tokens.
- name: Add the next director
  when: inventory_hostname == _quorate_joining[_quorate_turn]
  vars:
    # A reinstalled host is still in the member list, but no longer has that member's key.
    _quorate_reinstalled: >-
      {{ _quorate_status.nodes | selectattr('name', 'eq', quorate_name) | selectattr('state', 'eq', 'unreachable')
         | selectattr('address', 'eq', _quorate_endpoint) | list | length > 0 }}
  block:
    - name: Check the other directors
      ansible.builtin.import_tasks: stop_on_failure.yml

    - name: Create a join token
      ansible.builtin.command: >-
        clusterctl {{ 'member replace ' ~ quorate_name | quote if _quorate_reinstalled else 'token create' }}
        --ttl 10m -o json
      delegate_to: "{{ _quorate_first }}"
      register: _quorate_token_result
      changed_when: true
      no_log: true
      when: not ansible_check_mode

    - name: Join the cluster
      ansible.builtin.shell:
        cmd: >-
          clusterctl join --name {{ quorate_name | quote }} --address {{ _quorate_endpoint | quote }}
          {{ '--witness' if quorate_witness | bool else '' }} && {{ _quorate_wait }} --for=quorum
        stdin: "{{ '' if ansible_check_mode else (_quorate_token_result.stdout | from_json).token }}"
        creates: /var/lib/quorate/node.json
      no_log: true
  rescue:
    - name: Report why the join failed
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg, true) }}"
