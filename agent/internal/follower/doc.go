// Package follower copies the active generation from the store to disk and makes the workers run
// it. The workers never wait for it: while the store is closed, they keep running what is on disk.
package follower
