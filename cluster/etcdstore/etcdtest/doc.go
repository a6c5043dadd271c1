// Package etcdtest starts real etcd clusters for tests. The oldest supported version is Debian's
// package. scripts/etcd builds the other versions from their Go modules, outside the project's own
// module, so that the project does not depend on the server's libraries.
package etcdtest
