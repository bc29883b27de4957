package main

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"fmt"
	"iter"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// cipherCodec encrypts with a random nonce.
type cipherCodec struct{}

var key = must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(make([]byte, 32)))))

func (cipherCodec) Name() string { return "aes-gcm" }

func (cipherCodec) Append(dst []byte, v any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, v)
	if err != nil {
		return dst, err
	}
	return key.Seal(dst, nil, plain, nil), nil
}

func (cipherCodec) Decode(data []byte, into any) error {
	plain, err := key.Open(nil, nil, data, nil)
	if err != nil {
		return err
	}
	return wire.CBOR.Decode(plain, into)
}

// An owner is an encrypted entity with an encrypted task, which has a limit and a stream.
var (
	job       = entity.NewTask[int, string]("job", entity.RetryFor(entity.Forever), entity.Codec(cipherCodec{}))
	ownerType = entity.Stored[[]string]("owner", entity.Codec(cipherCodec{}))
	results   = entity.View(ownerType, "results", func(s *[]string, _ entity.None) ([]string, error) { return *s, nil })
	done      = entity.Method(ownerType, "done", func(s *[]string, _ entity.Ctx, r entity.Result[string]) (entity.None, error) {
		*s = append(*s, fmt.Sprint(r.Value, " ", r.Err))
		return entity.None{}, nil
	})
	begin = entity.Method(ownerType, "begin", func(_ *[]string, c entity.Ctx, from int) (entity.TaskID, error) {
		return entity.Start(c, job.With(slots.For(ownerOf(from)), entity.Priority(2)), from, done), nil
	})
)

func ownerOf(g int) string { return fmt.Sprint("owner-", g) }

type tasks struct {
	node   *troupe.Node
	owners *entity.Client[[]string]
}

func joinTasks(node *troupe.Node) tasks {
	check(job.Join(node, func(ctx context.Context, from int) (string, error) {
		attempt(ctx, ownerOf(from))
		return "done", writeDraft(ctx, from)
	}, sharding))
	return tasks{node, must(ownerType.Join(node, sharding))}
}

// chunks starts the task of a generation under an idempotency key, and reads its stream.
func (t tasks) chunks(ctx context.Context, from int) iter.Seq2[entity.Chunk[string], error] {
	task := must(begin(entity.WithKey(ctx, "begin"), t.owners, ownerOf(from), from))
	return diary.Read(ctx, job.Streams(t.node), string(task), 0)
}

func (t tasks) leave(ctx context.Context) {
	await(ctx, "first chunk of a task", "draft", func() any {
		for chunk, err := range t.chunks(ctx, *generation) {
			return must(chunk, err).Value
		}
		return nil
	})
}

func (t tasks) resume(ctx context.Context, from int) {
	id := ownerOf(from)
	await(ctx, "results of "+id, "[done <nil>]", func() any { return must(results(ctx, t.owners, id, entity.None{})) })
	equal("stream of "+id, textOf(t.chunks(ctx, from)), "[draft (reset) final]")
	wantRepeatedUnderOneKey(id)
}

func textOf(chunks iter.Seq2[entity.Chunk[string], error]) (texts []string) {
	for chunk, err := range chunks {
		if must(chunk, err).Reset {
			chunk.Value = "(reset)"
		}
		texts = append(texts, chunk.Value)
	}
	return texts
}

const quotaPeriod = 10 * 365 * 24 * time.Hour // the longest that a rate can have

// A quota is a limit with one grant in its period. Generation 1 takes it, and the limit stores that.
type quota struct{ runs *workflow.Runs[int, string] }

func joinQuota(node *troupe.Node) quota {
	rare := entity.NewLimit("rare", entity.Rate(1, quotaPeriod))
	check(rare.Join(node, sharding))
	return quota{must(newWorkflow("quota", func(w workflow.Ctx, _ int) (string, error) {
		return step(w, "use", nil, rare.For(""))
	}).Join(node, sharding))}
}

func (q quota) leave(ctx context.Context) {
	if *generation > 1 {
		return
	}
	recordTime("granted")
	check(q.runs.Start(ctx, "granted", 0))
	must(q.runs.Result(ctx, "granted"))
	check(q.runs.Start(ctx, "waiting", 0))
	run{Runs: q.runs, ctx: ctx, id: "waiting"}.awaitPending("use")
}

func (q quota) resume(ctx context.Context, from int) {
	if from > 1 {
		return
	}
	check(q.runs.Wake(ctx, "waiting"))
	if time.Since(recordedTime("granted")) > quotaPeriod {
		must(q.runs.Result(ctx, "waiting"))
		return
	}
	time.Sleep(time.Second) // a wrong grant takes milliseconds
	equal("attempts beyond the quota", len(recorded("waiting use")), 0)
	equal("status of the run beyond the quota", must(q.runs.Status(ctx, "waiting")).Status, workflow.Running)
}
