// Package sched is the simulator's virtual time: a queue of tasks that run one at a time, a
// fingerprint of everything that ran, and host clocks that can drift.
//
// The order of tasks depends only on the order in which they were added and on the seed, so equal
// scenarios have equal fingerprints on every machine.
package sched
