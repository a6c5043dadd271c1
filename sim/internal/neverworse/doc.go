// Package neverworse checks the guarantee that no fault costs clients more than it does with
// keepalived. It compares the records of two finished runs, and has no access to a running world.
//
// cost.go defines what is measured, exceptions.go the documented exceptions, and compare.go the
// decision, including how chance is ruled out.
package neverworse
