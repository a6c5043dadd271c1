// Package manual reads the pages under docs/ as tests do: the commands that stand in them, and what
// they print.
//
// A line of an indented block that begins with a prompt is a command, and what follows up to the
// next one is its output:
//
//	d1# clusterctl history          a command for root on the director d1
//	GENERATION  AT  …               what it prints; without such lines it only has to end with 0
//	$ clusterctl sim list           a command for anybody, anywhere
//	<!-- d2# systemctl stop … -->   outside of a block: run too, and not shown to readers
//
// A line <!-- lab NAME --> starts a part of the page that runs on fresh hosts, and <!-- needs IPVS nginx -->
// names what a part needs.
//
// netns-tests runs them all (TestManual), in order, and compares. Whether commands and flags exist
// is also checked where they are only named, in prose and in the messages of the programs
// (TestCommandsExist).
package manual
