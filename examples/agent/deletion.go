package main

import (
	"context"
	"errors"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// Deletions deletes the tenant that a run's ID names.
var Deletions = workflow.New("deletion", deleteTenant)

// deleteTenant ends all writers before it erases what they write.
func deleteTenant(w workflow.Ctx, none entity.None) (entity.None, error) {
	chats, err := workflow.Call(w, "close", Close, w.ID(), none)
	if err != nil {
		return none, err
	}
	_, err = workflow.Each(w, "chats", chats, 20, func(w workflow.Ctx, id string) (entity.None, error) {
		return workflow.Step(w, "delete", func(ctx context.Context) (entity.None, error) { return deleteChat(ctx, id) })
	})
	if err != nil {
		return none, err
	}
	if err := deleteRows(w, w.ID()); err != nil {
		return none, err
	}
	return workflow.Call(w, "forget", Forget, w.ID(), none)
}

// deleteChat erases the chat last, so that a retry still finds its runs. A run takes its stream with it.
func deleteChat(ctx context.Context, id string) (none entity.None, _ error) {
	turns, err := stopAndWait(ctx, id)
	if err != nil {
		return none, err
	}
	for i := range turns {
		err := Turns.From(ctx).Delete(ctx, turnID(id, i+1))
		if err != nil && !errors.Is(err, workflow.ErrNotFound) {
			return none, err
		}
	}
	return Erase(ctx, Chats.From(ctx), id, none)
}

// stopAndWait lets a running turn end, because the SQL step of a deleted run could still commit.
func stopAndWait(ctx context.Context, id string) (turns int, _ error) {
	if _, err := Stop(ctx, Chats.From(ctx), id, entity.None{}); err != nil {
		return 0, err
	}
	for u, err := range History.Watch(ctx, Chats.From(ctx), id, entity.None{}, 0) {
		if err != nil || !u.Value.busy() {
			return len(u.Value.Turns), err
		}
	}
	return 0, errors.New("the watch has ended")
}
