// Package rope builds a text of many megabytes in chunks. A strings.Builder that grows to that size leaves
// behind several buffers of nearly the same size, and keeps up to twice the memory that the text needs.
package rope
