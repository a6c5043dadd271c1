// Package peak tracks the largest duration seen in the last minute.
package peak
