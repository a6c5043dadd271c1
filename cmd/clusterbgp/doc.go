// Command clusterbgp is clusterd's bgp worker. It is a separate program so that directors without BGP
// neighbors never load GoBGP.
package main
