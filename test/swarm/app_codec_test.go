package swarm

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

// A cipher stands for encryption with a random nonce, whose key service can be down.
type cipher struct{ of *app }

func (a *app) codec() wire.Codec {
	if a.on["cipher"] {
		return cipher{a}
	}
	return wire.CBOR
}

func scrambled(data []byte) []byte {
	data = slices.Clone(data)
	for i := range data {
		data[i] ^= 0x55
	}
	return data
}

func (cipher) Name() string { return "cipher" }

func (c cipher) key() (err error) {
	c.of.locked(func() {
		now := time.Now()
		if now.Before(c.of.keyless) || now.Before(c.of.until["codecBlips"]) && c.of.faultRandom.IntN(20) == 0 {
			err = fmt.Errorf("%w: the key service is down", entity.ErrTemporary)
		}
	})
	return err
}

func (c cipher) Append(dst []byte, v any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, v)
	return append(binary.BigEndian.AppendUint64(dst, uint64(c.of.clock.Add(1))), scrambled(plain)...), cmp.Or(c.key(), err)
}

func (c cipher) Decode(data []byte, into any) error {
	if err := c.key(); err != nil {
		return err
	}
	return wire.CBOR.Decode(scrambled(data[min(len(data), 8):]), into)
}
