// Command packaging makes what a release consists of, see "make release" and docs/install.md.
//
// Equal sources give equal files: no time, path or host name of the build gets in.
//
//	main.go     which files there are, in which order
//	build.go    the programs
//	tree.go     what lies where on a host: the same in all packages
//	archive.go  tar and OCI image
//	linux.go    deb and rpm, by nfpm
//	notices.go  licences of what is linked
//	sbom.go     the bill of materials, by cyclonedx-gomod
//	install     "make install" and "make uninstall": a shell script that installs the tar archive
package main
