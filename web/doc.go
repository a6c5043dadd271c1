// Package web is the dashboard: one page that shows a cluster as it is now, and offers what an
// operator does in an incident. clusterd serves it on the port of the cluster, clusterctl dashboard
// on the operator's own machine; both hand in an api.Client, which does all the work.
//
// The server renders the page, and htmx swaps in the parts that change. Only the graphs are drawn in the
// browser, with uPlot. Both libraries are embedded, and packaging/scripts.go lists their versions. Without
// JavaScript the page is a snapshot without graphs, whose links work.
package web
