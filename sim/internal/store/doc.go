// Package store runs the production raft replica in virtual time. A [Member] drives one
// replica.Replica as package raftstore does, and a [Disk] holds its log and can be slow, full or
// lose power during a write.
package store
