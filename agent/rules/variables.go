package rules

import (
	"encoding/json"

	"quorate/api"
)

// KeyVariables holds api.Variables as JSON. It may be written from version NewFeatures on.
const KeyVariables = "/variables"

// variables accepts a deletion, or variables within their limits.
func variables(value []byte) error {
	if value == nil {
		return nil
	}
	var v api.Variables
	if err := json.Unmarshal(value, &v); err != nil {
		return err
	}
	return v.Check()
}
