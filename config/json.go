package config

import "quorate/config/internal/format"

// AllStatements is like Statements, but keeps the lines of all directors: @ conditions become
// Statement.Only and Statement.Except. Statements that contain ${_INSTANCE} are kept only for members
// and for the directors that conditions name.
func AllStatements(main string, src Source, members []string, po PrintOptions) ([]Statement, error) {
	return format.AllStatements(input(main, src, Options{}), members, po)
}
