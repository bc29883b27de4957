package index

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/codecwait"
)

const (
	minSecret     = 16 // bytes
	hashSize      = 16 // bytes, of each part
	maxHashedName = 90 // leaves room for the suffix
	suffixMark    = "@"
)

// Hash makes the index store keyed hashes of its keys. Each secret gives it another stored name, so that rows with
// different hashes never share an index.
//
//go:noinline
func (d *Definition) Hash(secret []byte) {
	d.secret, d.Encrypts = slices.Clone(secret), nil
	d.suffix = suffixMark + hex.EncodeToString(hashOf(d, nil)[:4])
}

func (d *Definition) isHashed() bool { return d.suffix != "" }

func (d *Definition) storedName() string { return d.Name + d.suffix }

func checkSecret(d *Definition) error {
	if d.isHashed() && (len(d.secret) < minSecret || len(d.Name) > maxHashedName) {
		return fmt.Errorf("%v: Hashed needs a secret of at least %d bytes, and a name of at most %d", d, minSecret, maxHashedName)
	}
	return nil
}

func hashOf(d *Definition, data []byte) []byte {
	return keyedHash(d.secret, append([]byte(d.Type+"\x00"+d.Name+"\x00"), data...))[:hashSize]
}

func keyedHash(secret, data []byte) []byte {
	h := hmac.New(sha256.New, secret)
	h.Write(data)
	return h.Sum(nil)
}

// encodeKey returns the stored form of a key or a prefix. A part's hash also covers the parts before it.
func (d *Definition) encodeKey(parts ...any) (_ string, err error) {
	if !d.isHashed() {
		return encodeKey(parts...)
	}
	var plain, key []byte
	for _, part := range parts {
		start := len(plain)
		plain, err = appendPart(plain, part)
		if err != nil {
			return "", err
		}
		key = append(append(key, tagHashed+typeOf(plain[start])), hashOf(d, plain)...)
	}
	return string(key), nil
}

// warnOfClearKeys waits for a codec that is unavailable.
func (r *Reader) warnOfClearKeys(ctx context.Context, log *slog.Logger) {
	var encrypts bool
	err := codecwait.Retry(ctx, nil, func() (err error) {
		encrypts, err = r.Encrypts()
		return err
	})
	if err == nil && encrypts {
		log.Warn("an index of an encrypted type stores its keys in the clear", slog.String("type", r.Type), slog.String("index", r.Name),
			slog.String("advice", "declare it with Hashed, or accept that with PlainKeys"))
	}
}
