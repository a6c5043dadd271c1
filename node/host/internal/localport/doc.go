// Package localport connects to programs on this host, to see what their clients would get.
package localport
