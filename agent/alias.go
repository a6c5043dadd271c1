package agent

import (
	"quorate/agent/internal/storeadmin"
)

// The bodies of /api/v1/store.
type (
	// MigrateRequest asks the cluster to move to another store.
	MigrateRequest = storeadmin.MigrateRequest
	// MigrateResult lists the directors that use the new store.
	MigrateResult = storeadmin.MigrateResult
	// StoreAnswer tells another director which store this one uses.
	StoreAnswer = storeadmin.StoreAnswer
)
