// Package lab runs clusterlab, which implements the commands that need the simulator or its decoders.
package lab
