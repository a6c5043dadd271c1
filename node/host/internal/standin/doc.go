// Package standin looks after the VIPs of a dead vrrp worker, using only its checkpoint.
package standin
