// Package accesscmd implements the commands that grant and limit access: user, prometheus and policy.
package accesscmd
