# Internal values. Ansible evaluates them at each use. inspect.yml sets _quorate_host and _quorate_hosts.

_quorate_group: "{{ groups[quorate_group] | default([]) }}"
_quorate_endpoint: "{{ ('[%s]:%s' if ':' in quorate_address else '%s:%s') | format(quorate_address, quorate_port) }}"
_quorate_config_text: "{{ lookup('ansible.builtin.template', quorate_config) if quorate_config else '' }}"
_quorate_package: "quorate_{{ quorate_version }}_{{ _quorate_host.arch }}.{{ _quorate_host.format }}"
_quorate_wait: "clusterctl wait --timeout {{ quorate_timeout | int }}s"
_quorate_wait_healthy: >-
  {{ _quorate_wait }} --for={{ (['quorum'] + quorate_upgrade_conditions) | map('quote') | join(' --for=') }}

# Hosts of the cluster that were unreachable or outside --limit at the start, and those that have failed since.
_quorate_absent: "{{ _quorate_group | reject('in', _quorate_hosts | map(attribute='host') | list) | list }}"
_quorate_failed: "{{ _quorate_hosts | map(attribute='host') | reject('in', ansible_play_batch) | list }}"

# The hosts that were members at the start.
_quorate_members: "{{ _quorate_hosts | selectattr('node') | list }}"

# The host that runs the commands for the whole cluster: a member if there is one, and preferably not a witness.
_quorate_first: "{{ ((_quorate_members or _quorate_hosts) | sort(attribute='witness') | first).host }}"
_quorate_joining: >-
  {{ _quorate_hosts | rejectattr('node') | map(attribute='host') | reject('eq', _quorate_first) | list }}

# The last result of status.yml. In check mode there may be no cluster to ask.
_quorate_status: >-
  {{ hostvars[_quorate_first]._quorate_status_result.stdout
     | default('{"nodes": [], "vips": []}', true) | from_json }}
_quorate_owners: "{{ _quorate_status.vips | map(attribute='owners') | flatten | unique }}"

# Names of the members that run another version, or have another package.
_quorate_outdated: >-
  {{ _quorate_status.nodes | selectattr('version', 'defined') | rejectattr('version', 'eq', quorate_version)
     | map(attribute='name') | list
     + _quorate_members | selectattr('installed') | rejectattr('installed.version', 'eq', quorate_version)
     | map(attribute='name') | list }}
