// Tool maintains the lists of package compat. Run it from the top of the repository:
//
//	go run ./internal/harness/compat/tool freeze COMMIT     write the frozen list of a release
//	go run ./internal/harness/compat/tool verify            check that each list is what its release generates
package main
