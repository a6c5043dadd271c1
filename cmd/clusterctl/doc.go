// Command clusterctl is the operator's tool. It talks to the clusterd of the same host through its
// control socket and shows or changes the whole cluster; init, join and check need no clusterd.
//
//	clusterctl init --name d1 --address 10.0.0.1
//	clusterctl join --name d2 --address 10.0.0.2
//	clusterctl push keepalived.conf -m "add web4"
//	clusterctl status
//
// docs/reference/cli.md lists all commands and exit codes.
//
// This package only assembles the command tree (root.go). Each group of commands is a package
// internal/*cmd, whose exported functions return the top-level commands of the same name. No group
// imports another; they share a cli.Session.
package main
