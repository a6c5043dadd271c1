// Package remote connects to a cluster from another host, with the context file that
// "clusterctl user add" writes. Call [LoadContext], then [Context.Unseal] if the file has a
// passphrase, then [Context.Client].
//
// The package is separate from api so that programs which use only the control socket do not link
// the encryption of context files.
package remote
