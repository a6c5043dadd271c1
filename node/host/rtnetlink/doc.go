// Package rtnetlink changes and watches the kernel's addresses, routes, rules and virtual
// interfaces.
//
// Installer queues all changes, because the event loop must not wait for them. It also orders them
// against the no_accept firewall (package nft) and announcements (package neigh). Links, PathWatch
// and FollowAddresses report changes, whoever made them.
//
// To read first: installer.go, then netlink.go.
package rtnetlink
