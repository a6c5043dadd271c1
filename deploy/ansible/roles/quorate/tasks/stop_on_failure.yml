# Like any_errors_fatal, but the other clusters in the play continue.
- name: Stop if another director of the cluster has failed
  ansible.builtin.fail:
    msg: "Stopped, because {{ _quorate_failed | join(', ') }} of cluster {{ quorate_cluster }} failed."
  when: _quorate_failed | length > 0
