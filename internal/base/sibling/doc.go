// Package sibling locates quorate's programs, which run each other: clusterd runs clusterctl as its
// cluster worker and clusterbgp as its bgp worker, clusterctl runs clusterlab, and clusterlab runs the
// others in its labs.
package sibling
