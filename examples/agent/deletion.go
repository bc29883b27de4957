package main

import (
	"context"
	"errors"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// Deletions deletes the tenant with which a run's ID begins.
var Deletions = workflow.New("deletion", deleteTenant)

// deleteTenant ends all writers before it erases what they write.
func deleteTenant(w workflow.Ctx, none entity.None) (entity.None, error) {
	tenant, _, _ := strings.Cut(w.ID(), "/")
	if _, err := workflow.Call(w, "close", Close, tenant, none); err != nil {
		return none, err
	}
	if _, err := workflow.Sweep(w, "erase chats", Chats.IDs(tenant+"/"), 20, eraseChat); err != nil {
		return none, err
	}
	if _, err := workflow.Sweep(w, "delete turns", Turns.IDs(tenant+"/"), 20, deleteTurn); err != nil {
		return none, err
	}
	if err := deleteRows(w, tenant); err != nil {
		return none, err
	}
	return workflow.Call(w, "forget", Forget, tenant, none)
}

// eraseChat first lets a running turn end, because the SQL step of a deleted run could still commit.
func eraseChat(ctx context.Context, id string) error {
	chats, none := Chats.From(ctx), entity.None{}
	if _, err := Stop(entity.Repeatable(ctx), chats, id, none); err != nil {
		return err
	}
	for u, err := range History.Watch(ctx, chats, id, none, 0) {
		if err != nil {
			return err
		}
		if !u.Value.busy() {
			break
		}
	}
	_, err := Erase(entity.Repeatable(ctx), chats, id, none)
	return err
}

// deleteTurn erases a run with its stream. One that has not ended is left to the repeat of [Opened].
func deleteTurn(ctx context.Context, id string) error {
	run, err := Turns.From(ctx).Status(ctx, id)
	if run.Status.Finished() {
		err = Turns.From(ctx).Delete(ctx, id)
	}
	if errors.Is(err, workflow.ErrNotFound) {
		return nil
	}
	return err
}
