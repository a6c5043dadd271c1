// Package syntax turns files into trees of statements, without interpreting values.
//
//	bytes ──reader.go──▶ statements and braces ──builder.go──▶ one top-level Stmt at a time
//
// The reader processes each line in keepalived's order: comment, @NAME, $NAME=VALUE, repetition,
// variables, include, braces. Every byte keeps its position, so that a diagnostic points at what was
// written. Plain lines take a shortcut (fast.go), and whole services can be skipped or taken from a
// cache (skip.go). The builder uses the schema to locate missing and extra braces (brace.go).
// The limits in parse.go bound the time and memory that any input can cost.
package syntax
