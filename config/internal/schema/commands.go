package schema

import (
	"strings"
	"sync"
)

// CommandKeywords returns the keywords whose value is a program with its arguments. The caller must not change the list.
func CommandKeywords() []string { return commandKeywords() }

var commandKeywords = sync.OnceValue(func() []string {
	names := []string{"process"}
	rows(valuesTSV, func(f []string) {
		if ParseSpec(f[2]).Name == "cmd" {
			names = append(names, strings.Split(f[1], ",")...)
		}
	})
	return names
})
