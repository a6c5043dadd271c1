// Package sibling locates quorate's programs, which run each other: clusterd runs clusterctl as its
// cluster worker, clusterctl runs clusterlab, and clusterlab runs both in its labs.
package sibling
