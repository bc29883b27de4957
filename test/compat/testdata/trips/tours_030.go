//go:build release0.3.0

package main

import (
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

var (
	withDeadline []workflow.Option
	withLimit    []entity.Option
)

func useNewFeature(workflow.Ctx, plan) (int, error) { panic("release 0.3.0 must not get here") }

func (t tours) play() {
	if *generation == 1 {
		t.leaveToUpgrade()
	} else {
		t.rollBack()
	}
}

func (tours) beforeLeaving() {}
