// Package deploy has what a host needs beside the programs: units, users, profiles, the scripts of
// packages, and the Ansible role. Its tests install the package on hosts with systemd.
package deploy
