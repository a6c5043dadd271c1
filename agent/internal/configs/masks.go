package configs

import (
	"context"

	"quorate/api"
	"quorate/config"
)

// restoreSecrets returns pushed files with the secrets of a stored configuration in place of their masks, and that
// configuration's number. generation is "active" or "local".
func (s *Service) restoreSecrets(ctx context.Context, generation, main string, files config.Files) (config.Files, int64, error) {
	stored, err := s.generation(ctx, generation)
	if err != nil && api.AsError(err).Code != api.CodeNotFound {
		return nil, 0, err
	}
	var names []string
	for _, m := range s.Self.Members() {
		names = append(names, m.Name)
	}
	files, found := config.RestoreSecrets(main, files, stored.Main, stored.Files, names)
	if found.HasErrors() {
		return nil, 0, refusal(found)
	}
	return files, stored.Number, nil
}

func refusal(found config.Diagnostics) error {
	return &api.Error{Code: api.CodeInvalid, Diagnostics: found,
		Message: "the configuration is refused: " + api.Findings(found),
		Hint:    "nothing was changed; fix the reported problems and push again"}
}
