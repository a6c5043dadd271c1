// Package membercmd implements the commands that manage the members and the store of a cluster: init,
// join, token, member, recover, migrate and snapshot.
package membercmd
