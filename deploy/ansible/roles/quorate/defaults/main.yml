# meta/argument_specs.yml describes these variables. quorate_cluster and quorate_version have no default.
quorate_group: "{{ quorate_cluster }}"
quorate_name: "{{ inventory_hostname_short }}"
quorate_address: "{{ ansible_facts.default_ipv4.address | default('') }}"
quorate_port: 8377
quorate_witness: false
quorate_package_dir: ""
quorate_config: ""
quorate_message: pushed by Ansible
quorate_overwrite: false
quorate_push_args: []
quorate_policy: []
quorate_replace_keepalived: false
quorate_upgrade_conditions: [healthy]
quorate_timeout: 60
