//go:build !released

package main

import "github.com/troupe-go/troupe/workflow"

// strictReplay returns no option, because every replay of the working tree is strict.
func strictReplay() []workflow.Option { return nil }
