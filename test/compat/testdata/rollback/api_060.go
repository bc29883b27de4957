//go:build !release0.4.0 && !release0.5.0

package main

import (
	"time"

	"github.com/troupe-go/troupe/workflow"
)

func init() { oneAtATime = []workflow.Option{workflow.NoOverlap(), workflow.CatchUp(time.Minute)} }
