// Command apidiff lists the incompatible changes to a module's exported Go names. scripts/apidiff
// runs it. It is a separate module so that the product does not depend on golang.org/x/tools.
//
// Usage:
//
//	apidiff save DIR FILE     write the API of the module in DIR to FILE
//	apidiff check DIR FILE... compare the module in DIR with each saved API
//
// check prints one line per change, prefixed with the base name of FILE. The exit code is 0 even if
// there are changes.
//
// The compatibility rules are those of golang.org/x/exp/apidiff. That library compares one package
// at a time and identifies types of other packages by name. When a type moves to another package and
// leaves an alias, it reports every use as a change and does not check the type's fields or methods.
// This command therefore presents each version of the module to the library as a single package, in
// which a move is only a rename.
package main
