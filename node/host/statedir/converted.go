package statedir

// ConvertedName is the file that holds the configuration path of a standalone director that has become
// a member. clusterd ignores -f with that path.
const ConvertedName = "converted"

// Converted returns that path, or "".
func Converted(dir string) string {
	b, _ := ReadFile(dir, ConvertedName)
	return string(b)
}
