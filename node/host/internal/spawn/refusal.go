package spawn

import (
	"errors"
	"io/fs"
	"syscall"

	"quorate/checker"
	"quorate/internal/program/scriptpolicy"
)

// refused adds a cause to an error, for checker.RefusalOf.
type refused struct {
	error
	why checker.Refusal
}

func (e refused) Unwrap() error            { return e.error }
func (e refused) Refusal() checker.Refusal { return e.why }

func blocked(o checker.Obstacle, err error) error { return refused{err, checker.Refusal{Obstacle: o}} }

// withObstacle adds the cause to an error of exec, unless the program is simply missing. err may be nil.
func withObstacle(err error) error {
	var at *fs.PathError
	if !errors.As(err, &at) || at.Op != "fork/exec" {
		return err
	}
	if errors.Is(err, syscall.EACCES) {
		return blocked(checker.NotExecutable, err)
	}
	if _, lacks := scriptpolicy.Interpreter(at.Path); lacks {
		return blocked(checker.NoInterpreter, err)
	}
	return err
}
