// Package keywords knows which keywords of a configuration keep older releases out of a cluster.
package keywords
