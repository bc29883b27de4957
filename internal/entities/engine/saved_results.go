package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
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
	var ids []store.CommandID
	var messageOf []int
	for i, m := range messages {
		for _, key := range slices.Compact([]string{m.Key, extension.Unquote(m.Key)}) {
			ids = append(ids, store.CommandID{Entity: store.EntityKey(m.Entity), Key: resultKey(key)})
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
