package workflow_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type Device struct{ Version int }

var (
	Devices  = entity.Stored[Device]("device")
	Update   = entity.Method(Devices, "update", (*Device).Update)
	Firmware = entity.View(Devices, "firmware", func(d *Device, _ entity.None) (int, error) { return d.Version, nil })
	Install  = workflow.New("install", install)
	Updated  entity.Op[Device, entity.Result[int], entity.TaskID] // its method leads back to it
)

func init() { Updated = entity.Method(Devices, "updated", (*Device).Updated) }

func (d *Device) Update(c entity.Ctx, _ entity.None) (entity.TaskID, error) {
	return workflow.Request(c, Install, entity.JoinID(c.ID(), fmt.Sprint(d.Version)), c.ID(), Updated)
}

func (d *Device) Updated(c entity.Ctx, r entity.Result[int]) (entity.TaskID, error) {
	d.Version = max(d.Version, r.Value)
	if r.Err != nil || d.Version == 3 {
		return "", nil
	}
	return d.Update(c, entity.None{})
}

func install(w workflow.Ctx, device string) (int, error) {
	w.Log().Debug("installing", "at", workflow.Now(w, "began"))
	return workflow.Step(w, "flash", func(ctx context.Context) (int, error) {
		version, err := Firmware(ctx, Devices, device, entity.None{})
		return version + 1, err
	})
}

func ExampleRequest() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	_, err := Install.In(sandbox)
	check(err)
	devices, err := Devices.In(sandbox)
	check(err)
	_, err = Update(ctx, devices, "lamp", entity.None{})
	check(err)
	for u, err := range Firmware.Watch(ctx, devices, "lamp", entity.None{}, 0) {
		check(err)
		if u.Value == 3 {
			fmt.Println("version", u.Value)
			break
		}
	}
	// Output: version 3
}
