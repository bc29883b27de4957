package workflow_test

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// A Keyring encrypts with its current key, and decrypts with any. A payload begins with its key's number.
type Keyring struct {
	Current byte
	Keys    map[byte]cipher.AEAD
}

func (*Keyring) Name() string { return "aes-gcm" }

func (k *Keyring) Append(dst []byte, v any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, v)
	if err != nil {
		return dst, err
	}
	return k.Keys[k.Current].Seal(append(dst, k.Current), nil, plain, nil), nil
}

func (k *Keyring) Decode(data []byte, into any) error {
	if len(data) == 0 || k.Keys[data[0]] == nil {
		return errors.New("the payload's key is unknown")
	}
	plain, err := k.Keys[data[0]].Open(nil, nil, data[1:], nil)
	if err != nil {
		return err
	}
	return wire.CBOR.Decode(plain, into)
}

func newKey() cipher.AEAD {
	secret := make([]byte, 32) // in production, from your key management
	rand.Read(secret)
	block, err := aes.NewCipher(secret)
	check(err)
	key, err := cipher.NewGCMWithRandomNonce(block)
	check(err)
	return key
}

func Example_encryption() {
	ctx, sandbox := context.Background(), entity.NewStrictSandbox()
	defer sandbox.Close()
	code := workflow.NewSignal[string]("code")
	deploy := func(keys *Keyring) *workflow.Runs[string, string] {
		runs, err := workflow.New("verify", func(w workflow.Ctx, phone string) (string, error) {
			entered, err := code.Wait(w, "code", time.Hour)
			return phone + " entered " + entered, err
		}, workflow.Codec(keys)).In(sandbox)
		check(err)
		return runs
	}

	first, second := newKey(), newKey()
	runs := deploy(&Keyring{Current: 1, Keys: map[byte]cipher.AEAD{1: first, 2: second}})
	check(runs.Start(ctx, "ann", "555-0100"))

	runs = deploy(&Keyring{Current: 2, Keys: map[byte]cipher.AEAD{1: first, 2: second}})
	fmt.Println(runs.Start(ctx, "ann", "555-0100")) // a repeat, although no byte is the same
	fmt.Println(runs.Start(ctx, "ann", "555-0199"))
	check(code.Send(ctx, runs, "ann", "4711"))
	fmt.Println(runs.Result(ctx, "ann"))
	// Output:
	// <nil>
	// workflow: the run was started with another input
	// 555-0100 entered 4711 <nil>
}
