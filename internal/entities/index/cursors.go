package index

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/troupe-go/troupe/store"
)

// sealedMark begins an encrypted cursor, and no plain one.
const sealedMark = "."

// Cursors encrypts cursors for clients that must not learn keys. The nodes share a random secret in the store.
type Cursors struct {
	catalog catalog
	secret  atomic.Pointer[[]byte]
}

// Seal always gives the same result for one cursor.
func (c *Cursors) Seal(ctx context.Context, cursor string) (string, error) {
	if cursor == "" {
		return cursor, nil
	}
	secret, err := c.load(ctx)
	if err != nil {
		return "", err
	}
	aead := cursorCipher(secret)
	nonce := keyedHash(secret, []byte("nonce "+cursor))[:aead.NonceSize()]
	return sealedMark + base64.RawURLEncoding.EncodeToString(aead.Seal(nonce, nonce, []byte(cursor), nil)), nil
}

// Open takes a result of Seal.
func (c *Cursors) Open(ctx context.Context, cursor string) (string, error) {
	text, sealed := strings.CutPrefix(cursor, sealedMark)
	if !sealed {
		return cursor, nil
	}
	secret, err := c.load(ctx)
	if err != nil {
		return "", err
	}
	aead := cursorCipher(secret)
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(data) < aead.NonceSize() {
		return "", errCursor
	}
	plain, err := aead.Open(nil, data[:aead.NonceSize()], data[aead.NonceSize():], nil)
	if err != nil {
		return "", errCursor
	}
	return string(plain), nil
}

func cursorCipher(secret []byte) cipher.AEAD {
	block, _ := aes.NewCipher(keyedHash(secret, []byte("key"))) // both fail only for other sizes
	aead, _ := cipher.NewGCM(block)
	return aead
}

// load creates the secret if no node has.
func (c *Cursors) load(ctx context.Context) ([]byte, error) {
	const key = "secret"
	for c.secret.Load() == nil {
		e, err := c.catalog.db.Get(ctx, c.catalog.tenure.Shard, key)
		if err == nil && e.Exists() {
			c.secret.Store(&e.Value)
		} else if err == nil {
			_, err = c.catalog.db.Put(ctx, c.catalog.tenure, key, e.Revision, []byte(rand.Text()))
		}
		if err != nil && !errors.Is(err, store.ErrConflict) {
			return nil, err
		}
	}
	return *c.secret.Load(), nil
}
