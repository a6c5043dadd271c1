// Package boost gives clusterd real-time priority during an upgrade, while no adverts are sent. At normal priority on
// a busy host, the new parent and the new vrrp worker take so long to start that a backup takes over.
//
// Nothing is boosted if the kernel refuses, or if the administrator has set a scheduling policy or a nice value.
package boost
