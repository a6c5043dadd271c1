package api

import "quorate/cluster"

// bundleFrom is how large the files of a configuration are that travel packed: as JSON they would
// take each reader and writer longer than the reading itself. Members of older versions, and
// programs of others, send and read ordinary files as ever.
const bundleFrom = 256 << 10

// Bundle is the files of g in the form of [cluster.Generation.Pack], nil if they are small.
func Bundle(g cluster.Generation) []byte {
	size := 0
	for _, text := range g.Files {
		size += len(text)
	}
	if size < bundleFrom {
		return nil
	}
	of := cluster.Generation{Number: 1, Main: g.Main, Files: g.Files}
	of.Recall(g)
	of.Hash = of.ComputeHash()
	b, err := of.Pack(nil)
	if err != nil {
		return nil
	}
	return b
}

// Unbundle reads what Bundle has written, if anything. known spares who makes a generation of the
// files some work, see [cluster.Generation.Recall].
func Unbundle(b []byte, main *string, files *map[string]string) (known cluster.Generation, err error) {
	if b == nil {
		return known, nil
	}
	if known, err = cluster.DecodeGeneration(b); err != nil {
		return known, Errorf(CodeUsage, "cannot unpack the configuration files: %v", err)
	}
	*main, *files = known.Main, known.Files
	return known, nil
}
