package index

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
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

// checkClearKeys refuses an index that would store readable keys beside encrypted values, unless its
// declaration accepts that. A codec that gives no answer, as when its key service is away, may
// encrypt, so it needs the choice too.
func checkClearKeys(d *Definition) error {
	if d.Encrypts == nil {
		return nil
	}
	encrypts, err := d.Encrypts()
	if err == nil && !encrypts {
		return nil
	}
	codec := "encrypts"
	if err != nil {
		codec = fmt.Sprintf("may encrypt (a test of it has failed: %v)", err)
	}
	return fmt.Errorf("%v: the type's codec %s, but the index's keys would be readable in the store; choose one of:\n"+
		"\tentity.NewIndex(t, %[3]q, f).Hashed(secret) // store keyed hashes; queries then take a prefix, but no bounds\n"+
		"\tentity.NewIndex(t, %[3]q, f).PlainKeys()    // accept readable keys", d, codec, d.Name)
}
