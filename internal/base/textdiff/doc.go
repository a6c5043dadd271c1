// Package textdiff shows what differs between two texts, as diff -u does.
package textdiff
