// Package backup is the file that clusterctl snapshot makes: all that a cluster's store holds at
// one revision, encrypted with a passphrase, since configurations carry passwords.
//
// The file is age's around zstd's around lines of JSON: a Head, then each key. Other tools can read
// it as well:
//
//	age -d FILE | zstd -d
//
// A backup contains every key. Plan decides which of them a restore brings back.
package backup
