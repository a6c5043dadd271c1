// Package pulse has the pauses of what is done again and again. To be woken costs an idle process more
// than what it then does: so all processes, and as far as their clocks agree all directors, do it at
// the same instants.
package pulse
