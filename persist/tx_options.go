package persist

import (
	"github.com/troupe-go/troupe/internal/txoptions"
	"github.com/troupe-go/troupe/store"
)

func init() {
	txoptions.OfTx = func(tx any) txoptions.Options {
		return tx.(interface{ options() txoptions.Options }).options()
	}
}

// txOptions implements [txoptions.Options]. It is a separate type so that Tx does not export them.
type txOptions[S any] Tx[S]

func (tx *Tx[S]) options() txoptions.Options { return (*txOptions[S])(tx) }

func (o *txOptions[S]) AllowLarge() { o.outbox.large = true }

func (o *txOptions[S]) Repeatable() { o.repeatable = true }

func (o *txOptions[S]) Linger() { o.lingers = true }

func (o *txOptions[S]) AskReceipt(r *store.Receipt) { o.outbox.askReceipt(r) }

func (o *txOptions[S]) Truncate() {
	if o.err != nil {
		return
	}
	o.AllowLarge()
	o.write.Prune = o.image.seq
	(*Tx[S])(o).snapshot(tombstone, neverPurge)
}

func (o *txOptions[S]) Prune(through int64) {
	if o.err == nil {
		o.err = (*Tx[S])(o).saveSnapshot()
		o.write.Prune = through
	}
}
