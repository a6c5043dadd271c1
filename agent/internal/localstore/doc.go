// Package localstore owns this director's replica of the cluster store. It opens the store, reopens
// it after a failure or a change of address or key, and replaces it for a migration or a recovery.
// It also decodes the records that several packages read.
package localstore
