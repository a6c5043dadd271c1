// Package cli holds what all commands of clusterctl share: the global flags, the connection to the
// cluster, prompts and shell completion.
package cli
