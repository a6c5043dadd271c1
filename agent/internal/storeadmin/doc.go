// Package storeadmin implements the operations on the store as a whole: migration between raft and
// etcd, recovery after the majority is lost, snapshots, and the upgrade from release 506b534.
// Package localstore replaces the store itself.
package storeadmin
