// Package vrrpworker is the vrrp worker. It drives a node.Elector: it exchanges adverts, watches
// interfaces, queues address changes and announcements, and runs track scripts and BFD. It depends
// on no other worker.
//
// To read first: worker.go, then actions.go.
package vrrpworker
