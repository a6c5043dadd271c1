package configs

import (
	"context"

	"quorate/api"
	"quorate/config"
)

// restoreSecrets returns pushed files with the stored secrets in place of their masks.
func (s *Service) restoreSecrets(ctx context.Context, main string, files config.Files) (config.Files, error) {
	var stored []config.Vault
	for _, name := range config.TaggedGenerations(files) {
		if g, err := s.generation(ctx, name); err == nil {
			stored = append(stored, g.Vault())
		} else if api.AsError(err).Code != api.CodeNotFound {
			return nil, err
		}
	}
	var names []string
	for _, m := range s.Self.Members() {
		names = append(names, m.Name)
	}
	files, found := config.RestoreSecrets(main, files, stored, names)
	if found.HasErrors() {
		return nil, refusal(found)
	}
	return files, nil
}

func refusal(found config.Diagnostics) error {
	return &api.Error{Code: api.CodeInvalid, Diagnostics: found,
		Message: "the configuration is refused: " + api.Findings(found),
		Hint:    "nothing was changed; fix the reported problems and push again"}
}
