- name: Report the package that would be installed
  ansible.builtin.debug:
    msg: >-
      would install {{ lookup('ansible.builtin.first_found', quorate_package_dir ~ '/' ~ _quorate_package)
      if quorate_package_dir else 'quorate ' ~ quorate_version }}
  changed_when: true
  when: ansible_check_mode

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ quorate_package_dir }}/{{ _quorate_package }}"
    dest: /var/cache/quorate.{{ _quorate_host.format }}
    mode: "0644"
  diff: false
  when: not ansible_check_mode and quorate_package_dir | length > 0

- name: Install the package with apt
  ansible.builtin.apt:
    deb: "{{ '/var/cache/quorate.deb' if quorate_package_dir else omit }}"
    name: "{{ omit if quorate_package_dir else 'quorate=' ~ quorate_version }}"
    update_cache: "{{ not quorate_package_dir }}"
  when: not ansible_check_mode and _quorate_host.format == 'deb'

# The file is unsigned and needs no other package, so dnf would add nothing.
- name: Install the package with rpm
  ansible.builtin.command: rpm --upgrade --replacepkgs /var/cache/quorate.rpm
  changed_when: true
  when: not ansible_check_mode and _quorate_host.format == 'rpm' and quorate_package_dir | length > 0

- name: Install the package with dnf
  ansible.builtin.dnf:
    name: quorate-{{ quorate_version }}
    update_cache: true
  when: not ansible_check_mode and _quorate_host.format == 'rpm' and not quorate_package_dir

- name: Delete the copied package file
  ansible.builtin.file:
    path: /var/cache/quorate.{{ _quorate_host.format }}
    state: absent
  diff: false
  when: not ansible_check_mode and quorate_package_dir | length > 0
