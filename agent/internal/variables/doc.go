// Package variables serves the values that scripts share through the store (clusterctl var). Reads and
// conditional writes are linearizable, so scripts can agree on a fact such as which database is current.
package variables
