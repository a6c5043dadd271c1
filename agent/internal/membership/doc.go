// Package membership changes and follows the member list. It issues join tokens, admits and removes
// members, changes this director's address and key, and keeps the saved list current.
package membership
