// Package vserver translates virtual_server blocks into IPVS services and destinations, and names them. It has
// no state.
package vserver
