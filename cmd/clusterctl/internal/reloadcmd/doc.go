// Package reloadcmd brings a host's own keepalived.conf into the cluster's configuration: clusterctl reload, and the
// pushes of --convert and leave.
package reloadcmd
