package api

import "quorate/cluster"

// bundleFrom is how large the files of a configuration are that travel packed: as JSON they would
// take each reader and writer longer than the reading itself. Members of older versions, and
// programs of others, send and read ordinary files as ever.
const bundleFrom = 256 << 10

// Bundle is the files of g in the form of [cluster.Generation.Pack], nil if they are small.
func Bundle(g cluster.Generation) []byte {
	if g.Size() < bundleFrom {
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

// MaxBundle limits what Bundle returns. In base64, and with the rest of a request, that fits into
// MaxBody, and it fits into one transaction of the store.
const MaxBundle = 11 << 20

// checkSize refuses files that are too large to send or to store.
func checkSize(g *cluster.Generation, packed []byte) error {
	const hint = "nothing was changed; remove what is not needed, or divide the services among several clusters"
	if n := g.Size(); n > cluster.MaxGenerationBytes {
		return Errorf(CodeInvalid, "the configuration files of all directors add up to %d bytes; "+
			"the limit is %d MiB", n, cluster.MaxGenerationBytes>>20).WithHint(hint)
	}
	if len(packed) > MaxBundle {
		return Errorf(CodeInvalid, "the configuration is %d bytes after compression; the limit is %d MiB",
			len(packed), MaxBundle>>20).WithHint(hint)
	}
	return nil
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
