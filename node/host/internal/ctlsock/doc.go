// Package ctlsock creates clusterd's control socket and sets who may use it.
package ctlsock
