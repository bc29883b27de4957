//go:build release0.4.0

package main

import (
	"context"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/workflow"
)

var (
	startOnSignal []workflow.Option
	sweepCases    []runCase
)

func sweepOnce(workflow.Ctx) error { return nil }

func joinSince050(*troupe.Node) []subject { return nil }

func writeIndexed(context.Context, *cassandra.Full, uint64) { panic("release 0.4.0 has no indexes") }
