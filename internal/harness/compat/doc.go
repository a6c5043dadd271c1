// Package compat makes the tests fail when a change removes an interface that a release had.
//
// testdata/releases has one frozen list per release, named by its commit. [Describe] generates such
// a list from a source tree, and TestReleases requires that the list of the current tree still has
// every line. A line is one interface:
//
//	command clusterctl token create
//	flag clusterctl push --message value -m
//	exit 4 clusterctl check bad.conf
//	route GET /api/v1/status
//	json GET /api/v1/status .nodes[].name string always
//	json clusterctl status .verdict string always
//	metric quorate_condition label kind
//	event vrrp.master
//	keyword vrrp_instance/priority
//	scenario world first=
//
// "always" marks a JSON field that is never omitted. Commands, flags, keywords, scenario verbs and
// exit codes come from the built programs; the rest comes from the type-checked source.
//
// The lists do not cover flag defaults, the /join response, the /snapshot stream or the "tree" of
// render -o json. Go names are not frozen.
//
// # Other compatibility checks
//
//   - TestScenariosOfReleases: every scenario file that a release shipped.
//   - TestStateFixtures: state directories of all releases and of store schema versions 1 to 12. To
//     add one, run scripts/state-fixtures and list the commit in the test.
//   - TestStoredBackup, TestStoredContexts, TestStoredEtcd: data written by c5548a8c.
//   - Package stored: each kind of file in a state directory, leases, variables, backups, the etcd layout.
//   - TestUpgradeFromRelease, TestUpgradeFrom506b534: upgrades of three running directors.
//
// # Freezing a release
//
//	go run ./internal/harness/compat/tool freeze COMMIT
//	scripts/state-fixtures COMMIT
//	scripts/director-fixtures COMMIT
//
// Commit the three new files. From then on, the tests of cmd/clusterlab also run the release's scenario files. Add
// the commit to TestStateFixtures, make it lastRelease in netns-tests and the release of the soak job
// release/downgrade. Never edit a list: "tool verify" generates them again and compares.
//
// A release closes its store schema version: a keyword or store key that it does not know needs the next
// one, see package rules.
//
// # Exceptions
//
// testdata/exceptions.txt lists the lines that the current tree lacks. Each group of lines follows a
// comment that gives the reason. An exception that is no longer needed fails the check.
package compat
