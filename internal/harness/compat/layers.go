package compat

import "regexp"

// layerFolder matches the folder that groups a package of the top-level internal directory by its layer.
var layerFolder = regexp.MustCompile(`\binternal/(base|rules|program|harness)/`)

// withoutLayer removes the layer's folder from a package path or a qualified name. Releases up to 0.10.0 have no such
// folders, and a package that changes its layer has no new names.
func withoutLayer(name string) string { return layerFolder.ReplaceAllString(name, "internal/") }
