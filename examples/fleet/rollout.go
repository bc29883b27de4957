package main

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A rollout gives every twin a version of the firmware. Its device gets that with its desired state.
var (
	Rollout = workflow.New("rollout", rollout)
	Upgrade = entity.Method(Twins, "upgrade", (*Twin).upgrade)
)

func rollout(w workflow.Ctx, version Label) (devices int, err error) {
	return workflow.Sweep(w, "upgrade", Twins.IDs(""), 50, func(ctx context.Context, id string) error {
		_, err := Upgrade(entity.WithKey(ctx, workflow.ItemKey(ctx)), Twins, id, version)
		return err
	})
}

func (t *Twin) upgrade(c entity.Ctx, version Label) (entity.None, error) {
	t.Firmware = string(version)
	t.changed(c)
	return entity.None{}, nil
}

// Progress is what an operator sees of a rollout.
type Progress struct {
	Status  string `json:"status"`
	Devices int    `json:"devices"` // once it has succeeded
}

func progressOf(run workflow.Run, devices int) Progress {
	return Progress{fmt.Sprint(run.Status), devices}
}
