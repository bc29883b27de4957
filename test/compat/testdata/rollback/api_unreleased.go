//go:build unreleased

package main

import "github.com/troupe-go/troupe/workflow"

var startOnSignal = []workflow.Option{workflow.StartOnSignal()}
