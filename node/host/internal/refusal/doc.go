// Package refusal finds out whether this host's firewall or routes refuse some clients, and whether they are meant to.
package refusal
