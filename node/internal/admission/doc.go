// Package admission decides whose adverts count.
//
// Members switch to a new generation at slightly different times, and one that is cut off may not
// switch at all. A director that rejected their adverts would become a second master. So an instance
// also accepts the advert formats of the staged generation and of earlier ones that a member may still
// run ([Generations], [Formats]). It rejects routers that are not members ([Members]).
package admission
