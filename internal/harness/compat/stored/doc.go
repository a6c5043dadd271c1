// Package stored gives tests the files that earlier versions have stored. If a test of them fails,
// fix the code: users have such files.
//
// scripts/director-fixtures writes one archive per commit into testdata, and every test runs on a new
// archive without being changed. An archive has:
//
//	N.conf        the file of generation N, for 1 to 3; 4.conf is d1's local configuration
//	d1, d2        the state directories of a pair with "takeover quorum", after a power failure
//	d3            the state directory of a removed director
//	store.jsonl   the pair's store, as the commit's own API listed it
//	backup.age    a backup of that store, encrypted with the content of the file "passphrase"
//
// In the archives that [EachSchema6] selects, generations 2 and 3 have a bgp block, d1 was converted
// from a standalone director, and d1 and d2 have local changes. These archives also have:
//
//	join.secret   a join secret that the cluster accepts
//	dropped       d2's local overrides after d1 has recovered the cluster without d2
//	etcd          the recovered cluster in an external etcd: all keys, d1's copy, and store.jsonl
//
// In the archives that [EachSchema7] selects, both stores and the backup have variables. These also have:
//
//	d4            the state directory of a member that has replaced clusterd under the name keepalived
//	unfinished    d4's converting.json after its first "join --convert" had failed
//
// In the archives that [EachSchema9] selects, d4 also has keepalived-file.json.
//
// Tests that need a reader's unexported names are beside that reader, in released_test.go. The others
// are here. To run all of them:
//
//	go test -run '^TestReleased' ./internal/... ./agent/... ./node/...
package stored
