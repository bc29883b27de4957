package engine

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/extension"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/wire"
)

// maxSavedResult bounds the bytes of a result that is copied into a waiting message.
const maxSavedResult = 512

var errReplyExpired = errors.New("persist: the command was handled before, but its reply has expired")

// findResults is the inbox.ResultFinder. It reads the results that admit may look up for each message: that of its
// key, that of the key's alias from an HTTP header, and their fingerprints.
func findResults(ctx context.Context, db store.Journal, ring store.Ring, messages []store.Message) ([][]store.Result, error) {
	return findScopedResults(ctx, db, ring, messages, "")
}

// findOwnResults is findResults for the journal's type, whose states may give their keys a prefix.
func (j *Journal) findOwnResults(ctx context.Context, db store.Journal, ring store.Ring, messages []store.Message) ([][]store.Result, error) {
	if _, scoped := j.model.State.New().(extension.KeyScoper); !scoped {
		return findResults(ctx, db, ring, messages)
	}
	byEntity := map[string][]int{}
	for i, m := range messages {
		byEntity[m.Entity] = append(byEntity[m.Entity], i)
	}
	var failure error
	found := make([][]store.Result, len(messages))
	for _, id := range slices.Sorted(maps.Keys(byEntity)) {
		state, seq, err := j.Peek(ctx, id)
		if err != nil && !IsDamage(err) { // reading a damaged entity again would not help
			failure = err
		}
		scope := ""
		if scoper, ok := state.(extension.KeyScoper); ok {
			scope = scoper.KeyScope(seq)
		} else if !IsDamage(err) {
			continue // the entity does not exist, or the next pass reads it again
		}
		var own []store.Message
		for _, i := range byEntity[id] {
			own = append(own, messages[i])
		}
		results, err := findScopedResults(ctx, db, ring, own, scope)
		for at, r := range results {
			found[byEntity[id][at]] = r
		}
		failure = cmp.Or(failure, err)
	}
	return found, failure
}

// findScopedResults is findResults for keys that are stored with the prefix scope.
func findScopedResults(ctx context.Context, db store.Journal, ring store.Ring, messages []store.Message, scope string) ([][]store.Result, error) {
	var ids []store.CommandID
	var messageOf []int
	for i, m := range messages {
		for _, key := range slices.Compact([]string{m.Key, extension.Unquote(m.Key)}) {
			ids = append(ids, store.CommandID{Entity: store.EntityKey(m.Entity), Key: resultKey(scope + key)})
			messageOf = append(messageOf, i)
		}
	}
	results, err := db.Results(ctx, ring, ids)
	if err != nil {
		return nil, err
	}
	found := make([][]store.Result, len(messages))
	for at, r := range results {
		if r.Key == "" {
			continue
		}
		fingerprints, err := db.Results(ctx, ring, []store.CommandID{{Entity: ids[at].Entity, Key: fingerprintKey(r.Key)}})
		if err != nil {
			return found, err // the caller saves these, so a slow store still makes progress
		}
		i := messageOf[at]
		r.Data = shortenResult(r.Data, messages[i].ReplyTo != "")
		found[i] = append(found[i], r, fingerprints[0])
	}
	return found, nil
}

// expireResults deletes expired results, unless waiting messages may still need a copy of them.
func (j *Journal) expireResults(ctx context.Context, limit int) (int, error) {
	if j.inbox.NeedsExpiredKeys() {
		return 0, nil
	}
	return j.db.ExpireResults(ctx, limit)
}

// shortenResult removes a large reply or error from an encoded result. Only a successful send needs neither, so the
// others get errReplyExpired in its place.
func shortenResult(data []byte, isAsk bool) []byte {
	if len(data) <= maxSavedResult {
		return data
	}
	short := slices.Clone(data[:resultHeader])
	if failed := short[resultHeader-1] != 0; failed || isAsk {
		short[resultHeader-1] = 1
		short = wire.AppendError(short, errReplyExpired)
	}
	binary.BigEndian.PutUint32(short, crc32.Checksum(short[crc32.Size:], castagnoli))
	return short
}
