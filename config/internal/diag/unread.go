package diag

import "slices"

// CodeNotConfiguration is the code of the error that a file is a log, an archive or the like.
const CodeNotConfiguration = "not-a-configuration"

// CodeIncludeUnreadable is the code of the finding that an included file exists, but cannot be read.
const CodeIncludeUnreadable = "include-unreadable"

// Refused returns the errors for which even a command that accepts invalid lines must refuse its input.
func Refused(ds Diagnostics) Diagnostics {
	return append(ds.Oversized(), errorsWith(ds, CodeNotConfiguration)...)
}

// Unread returns the errors which say that a file, or a part of one, was not read.
func Unread(ds Diagnostics) Diagnostics {
	return slices.Concat(Refused(ds), errorsWith(ds, CodeTooManyErrors, "unreadable", "bad-byte", "template",
		CodeLineNumbers, "include-cycle", "include-no-match", "include-not-here", CodeIncludeUnreadable))
}

func errorsWith(ds Diagnostics, codes ...string) (out Diagnostics) {
	for _, d := range ds {
		if d.Severity == Error && slices.Contains(codes, d.Code) {
			out = append(out, d)
		}
	}
	return out
}
