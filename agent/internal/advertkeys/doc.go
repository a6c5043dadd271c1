// Package advertkeys rotates the keys that sign VRRP adverts, and copies them from the store to
// disk for the vrrp worker.
package advertkeys
