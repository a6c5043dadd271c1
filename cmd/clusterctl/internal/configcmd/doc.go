// Package configcmd implements the commands that read configurations and change no cluster: check, lsp,
// fmt, render, get, diff and import.
package configcmd
