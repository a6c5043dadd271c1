// Package hostconf ties a member's own keepalived.conf to its part of the cluster's configuration.
//
// A reload applies the difference between the file and a [Record] of what it said before. An edit that is valid
// only once all directors have it waits in the generation, as two files that nothing includes.
package hostconf
