// Package leader has the periodic duties of the cluster's leader: raising the store schema version,
// comparing the directors' clocks and rotating the advert keys. The loops run on every director,
// and act only while it leads.
package leader
