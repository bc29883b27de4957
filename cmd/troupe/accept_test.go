//go:build full || acceptance

package main

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

func TestAnOperatorAcceptsTheLossOfAField(t *testing.T) {
	type before struct{ Cents int }
	type after struct{ Cents, Bonus int }
	older, newer := entity.Stored[before]("purse"), entity.Stored[after]("purse")
	pay := entity.Method(older, "pay", func(p *before, _ entity.Ctx, cents int) (int, error) {
		p.Cents += cents
		return p.Cents, nil
	})
	reward := entity.Method(newer, "reward", func(p *after, _ entity.Ctx, cents int) (int, error) {
		p.Bonus += cents
		return p.Bonus, nil
	})
	withRepairCluster(t, func(d *repairCluster) {
		deploy := func(typ entity.Joinable) {
			d.deploy(2, typ)
			time.Sleep(time.Minute)
		}
		deploy(older)
		deploy(newer)
		_, err := reward(d.ctx, newer.From(d.ctx), "ann", 5)
		d.check(err)
		deploy(older)
		_, err = pay(d.ctx, older.From(d.ctx), "ann", 1)
		command := regexp.MustCompile(`accept [0-9a-f]{8}`).FindString(fmt.Sprint(err))
		if command == "" {
			d.t.Fatalf("the save gives %v, want a refusal with a command", err)
		}
		time.Sleep(time.Minute)
		d.want("why", exitProblem, "Bonus", command)
		d.want("accept -y Bonus", exitFailure, "hexadecimal")
		d.want(command+" -y", 0, "is accepted")
		_, err = pay(d.ctx, older.From(d.ctx), "ann", 1)
		d.check(err)
	})
}
