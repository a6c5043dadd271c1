// Package connsync connects connection sync (package flows) to the workers, the store and the API.
// It reports when this director could not take over the synced connections, and tells a planned
// move what it must wait for and what it would break.
package connsync
