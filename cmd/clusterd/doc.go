// Command clusterd runs on every director. All of it is package daemon.
package main

import "quorate/internal/program/daemon"

func main() { daemon.Main(nil) }
