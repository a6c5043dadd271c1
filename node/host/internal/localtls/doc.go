// Package localtls reads the certificates that programs on this host present to their clients.
package localtls
