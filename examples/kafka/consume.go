package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
)

const (
	paymentsTopic = "payments"
	rejectedTopic = "payments-rejected"

	batchSize    = 100
	batchTimeout = 30 * time.Second // less than the minute for which a rebalance waits
)

var errMalformed = errors.New("the value is not a payment")

// consume returns after any failure. Node.Go then restarts it, and it continues from the committed offsets.
func consume(ctx context.Context, options []kgo.Opt) error {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.ConsumerGroup("wallets"), kgo.ConsumeTopics(paymentsTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.AllowIdempotentProduceCancellation(),
	}, options...)...)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	if err := client.Ping(ctx); err != nil { // a poll would wait for an unreachable broker without an error
		return err
	}
	for {
		fetches := client.PollRecords(ctx, batchSize)
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := handleBatch(ctx, client, fetches.Records()); err != nil {
			return err
		}
		client.AllowRebalance()
	}
}

// handleBatch commits the offsets only after each record is stored or set aside.
func handleBatch(ctx context.Context, client *kgo.Client, records []*kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	for _, r := range records {
		err := forward(ctx, r)
		if errors.Is(err, errMalformed) || errors.Is(err, store.ErrBadArgument) {
			err = setAside(ctx, client, r, err) // a retry would fail again, and block the partition
		}
		if err != nil {
			return fmt.Errorf("record %s: %w", positionOf(r), err)
		}
	}
	return client.CommitRecords(ctx, records...)
}

func forward(ctx context.Context, r *kgo.Record) error {
	var p Payment
	if err := json.Unmarshal(r.Value, &p); err != nil {
		return fmt.Errorf("%w: %w", errMalformed, err)
	}
	key := "payment/" + p.ID
	if p.ID == "" {
		key = "record/" + positionOf(r)
	}
	return Credit.SendDurable(entity.WithKey(ctx, key), Wallets, string(r.Key), p)
}

// setAside publishes a record's position and the cause. A copy of an oversized record could be refused too.
func setAside(ctx context.Context, client *kgo.Client, r *kgo.Record, cause error) error {
	reason := fmt.Sprintf("%.500s", cause)
	entity.Get[*slog.Logger](ctx).WarnContext(ctx, "a record is set aside", "record", positionOf(r), "error", reason)
	return client.ProduceSync(ctx, &kgo.Record{Topic: rejectedTopic, Key: []byte(positionOf(r)), Value: []byte(reason)}).FirstErr()
}

func positionOf(r *kgo.Record) string { return fmt.Sprintf("%s/%d/%d", r.Topic, r.Partition, r.Offset) }
