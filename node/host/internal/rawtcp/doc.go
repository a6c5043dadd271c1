// Package rawtcp builds and splits the IP packets of TCP segments that bypass the kernel's TCP.
package rawtcp
