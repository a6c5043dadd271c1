// Package workertest has the fixtures that the tests of the worker packages share.
package workertest
