// Package varcmd is clusterctl var, which reads and writes the variables that scripts share.
package varcmd
