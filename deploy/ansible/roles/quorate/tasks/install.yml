# A member that has a package is left to upgrade.yml.
- name: Install the package
  ansible.builtin.include_tasks: package.yml
  when: not _quorate_host.installed or (not _quorate_host.node and _quorate_host.installed.version != quorate_version)

- name: Start and enable clusterd
  ansible.builtin.systemd:
    name: clusterd
    state: started
    enabled: true
  when: _quorate_host.installed | length > 0 or not ansible_check_mode

# The token that init prints is discarded. Each further host gets its own.
- name: Create the cluster
  ansible.builtin.shell:
    cmd: >-
      clusterctl init --cluster {{ quorate_cluster | quote }} --name {{ quorate_name | quote }}
      --address {{ _quorate_endpoint | quote }} >/dev/null
    creates: /var/lib/quorate/node.json
  when: not _quorate_members and inventory_hostname == _quorate_first
