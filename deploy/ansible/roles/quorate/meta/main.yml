galaxy_info:
  role_name: quorate
  author: The quorate maintainers
  description: Install, configure and upgrade clusters of quorate LVS directors
  license: Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
