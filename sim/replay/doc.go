// Package replay is the former name of package capture, which decodes captures of VRRP traffic.
//
// Deprecated: Use quorate/vrrp/capture.
package replay
