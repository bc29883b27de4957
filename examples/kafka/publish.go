package main

import (
	"context"
	"encoding/json"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/projection"
)

const eventsTopic = "wallet-events"

// publish returns once the broker has acknowledged all events. Only then does the projection save its offset.
func publish(ctx context.Context, events []projection.Event) error {
	records := make([]*kgo.Record, len(events))
	for i, e := range events {
		value, err := json.Marshal(e.Value)
		if err != nil {
			return err
		}
		records[i] = &kgo.Record{Topic: eventsTopic, Key: []byte(e.Entity), Value: value, Headers: []kgo.RecordHeader{
			{Key: "event", Value: []byte(e.Name)},
			{Key: "seq", Value: strconv.AppendInt(nil, e.Seq, 10)},
		}}
	}
	return entity.Get[*kgo.Client](ctx).ProduceSync(ctx, records...).FirstErr()
}
