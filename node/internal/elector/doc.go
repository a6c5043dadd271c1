// Package elector is the state machine of the vrrp worker: it decides which VIPs this director holds.
package elector
