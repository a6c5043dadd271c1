// Package clustertest holds Conformance, the contract of cluster.Store as tests.
//
// A store's own tests call
//
//	func TestConformance(t *testing.T) {
//		clustertest.Conformance(t, func(t *testing.T) cluster.Store { … })
//	}
//
// and add what is particular to it: crashes, partitions, full disks. Only tests import this
// package.
package clustertest
