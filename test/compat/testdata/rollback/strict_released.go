//go:build released

package main

import "github.com/troupe-go/troupe/workflow"

// strictReplay returns the option without which release 0.12.0 refuses an Undo.
func strictReplay() []workflow.Option { return []workflow.Option{workflow.StrictReplay()} }
