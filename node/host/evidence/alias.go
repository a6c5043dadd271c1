package evidence

import "quorate/internal/program/control"

// Piece is one file of a debug bundle.
type Piece = control.Piece
