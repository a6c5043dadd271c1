# The configuration goes to clusterctl's standard input, so its passwords are not left in a file. Ansible would
# log that input, hence no_log. clusterctl masks passwords in its own output, which the other tasks show.
- name: Push from one director
  vars:
    _quorate_policy_changed: >-
      {{ _quorate_hosts | map(attribute='host') | map('extract', hostvars, '_quorate_policy_result')
         | select('changed') | list | length > 0 }}
    # A dry run would be misleading while the cluster lacks members or policy lines.
    _quorate_can_push: >-
      {{ not ansible_check_mode
         or (_quorate_status.nodes | length > 0 and not _quorate_joining and not _quorate_policy_changed) }}
    # The role's pushes, newest first. Earlier versions of the role can be told only by the message.
    _quorate_history: "{{ _quorate_history_result.stdout | default('[]', true) | from_json or [] }}"
    _quorate_pushes: >-
      {{ (_quorate_history | selectattr('id', 'match', 'ansible-') | list
          + _quorate_history | selectattr('message', 'defined') | selectattr('message', 'eq', quorate_message) | list)
         | sort(attribute='number', reverse=true) }}
    # With this line, clusterctl refuses a template that lacks the changes since the role's last push.
    _quorate_origin: >-
      {{ '# made from generation %d (%.10s); clusterctl push reads this line'
         | format(_quorate_pushes[0].number, _quorate_pushes[0].hash) if _quorate_pushes else '' }}
  block:
    - name: Check the other directors
      ansible.builtin.import_tasks: stop_on_failure.yml

    - name: Wait for clusterd to reread the script policy
      ansible.builtin.wait_for:
        timeout: 2
      when: not ansible_check_mode and _quorate_policy_changed

    - name: Compute the configuration diff for each director
      ansible.builtin.command:
        cmd: >-
          clusterctl diff --node {{ _quorate_director | quote }}
          {{ '' if _quorate_status.generation else '/dev/null' }} -
        stdin: "{{ _quorate_config_text }}"
      loop: "{{ _quorate_hosts | rejectattr('witness') | map(attribute='name') | list }}"
      loop_control:
        loop_var: _quorate_director
      register: _quorate_diff_result
      changed_when: false
      check_mode: false
      no_log: true
      when: ansible_diff_mode and _quorate_status.nodes | length > 0

    - name: Show the differences
      ansible.builtin.debug:
        msg: "{{ _quorate_diff_result.results | items2dict('_quorate_director', 'stdout_lines') }}"
      when: _quorate_diff_result is not skipped

    - name: Name the directors outside this run
      ansible.builtin.debug:
        msg: >-
          WARNING: a push changes all directors of {{ quorate_cluster }} and can move VIPs. That includes
          {{ _quorate_absent | join(', ') }}, although unreachable or excluded by --limit.
          To change one director, use @NAME lines. To push nothing, add -e quorate_config=
      when: _quorate_absent | length > 0

    - name: Read the history
      ansible.builtin.command: clusterctl history -o json
      register: _quorate_history_result
      changed_when: false
      check_mode: false
      when: _quorate_can_push

    - name: Run clusterctl push
      ansible.builtin.command:
        argv: >-
          {{ ['clusterctl', 'push', '-', '--yes', '--message', quorate_message, '--id', 'ansible-%d' % ((2 ** 60) | random)]
             + quorate_push_args
             + (['--if-rev=' ~ _quorate_status.generation] if quorate_overwrite | bool else [])
             + (['--dry-run'] if ansible_check_mode else []) }}
        stdin: "{{ _quorate_config_text | regex_replace('(?m)^# made from generation .*', '') }}\n{{ _quorate_origin }}"
      register: _quorate_push_result
      changed_when: _quorate_push_result.rc == 0 and _quorate_push_result.stdout is not search('^unchanged ', multiline=true)
      check_mode: false
      no_log: true
      when: _quorate_can_push

    - name: Show the result of the push
      ansible.builtin.debug:
        msg: "{{ _quorate_push_result.stdout_lines | default('would push ' ~ quorate_config ~ ' (not validated)') }}"
      changed_when: _quorate_push_result is skipped
      when: _quorate_push_result is changed or _quorate_push_result is skipped
  rescue:
    - name: Report why the push failed
      ansible.builtin.fail:
        msg: >-
          {{ ansible_failed_result.results | default([ansible_failed_result]) | selectattr('stderr_lines', 'defined')
             | map(attribute='stderr_lines') | flatten or ansible_failed_result.msg }}
          {{ 'Add those changes to the template, or discard them with -e quorate_overwrite=true'
             if ansible_failed_result.rc | default(0) == 7 else '' }}
