// Package syncdaemon starts and stops the kernel's IPVS sync daemons, for lvs_sync_daemon in the
// vrrp worker and for connection sync in the checker worker.
package syncdaemon
