argument_specs:
  main:
    short_description: Install, configure and upgrade clusters of quorate LVS directors
    description: See docs/automation.md in the quorate manual.
    options:
      quorate_cluster:
        description: Name of the cluster.
        type: str
        required: true
      quorate_version:
        description: Version to install.
        type: str
        required: true
      quorate_group:
        description: Inventory group with all members of the cluster. Defaults to the name of the cluster.
        type: str
      quorate_name:
        description: Name of the director, as in @NAME lines. Defaults to the short inventory name.
        type: str
      quorate_address:
        description: IP address at which the other members reach the host. Defaults to the source address of the IPv4 default route.
        type: str
      quorate_port:
        description: The cluster port.
        type: int
        default: 8377
      quorate_witness:
        description: Join as a witness, which only votes.
        type: bool
        default: false
      quorate_package_dir:
        description: Directory on the control node with the packages. If empty, the host's repositories are used.
        type: str
      quorate_config:
        description: Template of keepalived.conf on the control node. If empty, nothing is pushed.
        type: str
      quorate_message:
        description: Reason for a push, shown in the history.
        type: str
        default: pushed by Ansible
      quorate_overwrite:
        description: Overwrite changes that were pushed by other means, such as rs add. Otherwise a template that lacks them is refused.
        type: bool
        default: false
      quorate_push_args:
        description: Further arguments for clusterctl push.
        type: list
        elements: str
      quorate_policy:
        description: Lines to add to the script policy.
        type: list
        elements: str
      quorate_replace_keepalived:
        description: Take over from a running keepalived after the push.
        type: bool
        default: false
      quorate_upgrade_conditions:
        description: Conditions of clusterctl wait that must hold before and after each director is upgraded.
        type: list
        elements: str
        default: [healthy]
      quorate_timeout:
        description: Seconds to wait for the cluster at each step.
        type: int
        default: 60
