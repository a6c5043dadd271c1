// Package splice finds, copies, inserts and deletes blocks in the text of a configuration, and leaves
// every other byte as it is. It does not expand conditions, variables or repetitions, and refuses a
// block whose extent depends on them. The caller must parse the result to verify its meaning.
package splice
