// Package scenario is the language of scenarios: text files that say what happens to a cluster and
// what must hold then. It knows every verb, and nobody else does: package sim carries them out in
// virtual time, package sim/real on real kernels.
//
//	world nodes=(d1,d2) client=c1
//	----
//
//	crash d1
//	----
//
//	expect owner=d2 within=3.61s
//	----
//
// [Parse] reads a [File], which knows the place of every mistake. A [Language] understands a
// directive and makes a [Step] of it: its arguments as a value of a type of their own (a [Pause],
// a [Cut]), a sentence for people, and the method of a [Backend] that carries it out.
//
//	"pause d1 5s"  --Read-->  Pause{Node: "d1", For: 5s}  --Do-->  Backend.Pause
//
// A verb is a row of the table: name, help, arguments, what to call, what to say. They stand in
// conf.go (the world, files, the store), hosts.go, wires.go, network.go, platform.go and claims.go,
// each below the types of its arguments. To add one, write a row and an optional interface such as
// [Platform], and implement it in both backends. Help, mistakes, [Explain] and [Shrink] follow from
// the table.
//
// The package is pure: a function of the text.
package scenario
