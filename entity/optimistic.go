package entity

import (
	"bytes"
	"context"
	"crypto/sha256"
	"time"

	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/seal"
)

func markOptimistic(b *boundCall) {
	if b.method != nil { // Join reports an invalid view
		b.method.optimistic = b.method.view
	}
}

func isOptimistic(t *definition, name string) bool {
	m := t.method(name)
	return m != nil && m.optimistic
}

// A repeatableView is a call of an optimistic view. It refers to no incarnation of its entity.
type repeatableView struct {
	view        *method
	site        *site
	arg, caller []byte
}

// readingOf describes a call of an optimistic view that has succeeded. It returns nil if the codec fails.
func readingOf(view *method, c *call, result []byte) *engine.Reading {
	v := repeatableView{view: view, site: c.site, arg: bytes.Clone(c.message.argument())}
	identity, err := view.identify(v.arg)
	if err != nil {
		return nil
	}
	argument := sha256.Sum256(identity)
	if view.personal {
		v.caller = bytes.Clone(c.message.Caller)
		argument = sha256.Sum256(append(argument[:], v.caller...))
	}
	digest, err := v.digest(result)
	if err != nil {
		return nil
	}
	return &engine.Reading{View: c.message.Method, Argument: argument, Result: digest, Repeat: v.repeat, Bytes: len(v.arg) + len(v.caller)}
}

// repeat does not log a panic, because no caller has asked for the view in this state.
func (v repeatableView) repeat(state any) (_ engine.Digest, err error) {
	c := &call{site: v.site, message: Message{Caller: v.caller}, parent: context.Background(), deadline: time.Now().Add(DefaultTimeout)}
	defer c.end()
	defer func() {
		if p := recover(); p != nil {
			err = ErrViewPanicked
		}
	}()
	result, err := v.view.run(state, Ctx{c}, v.arg)
	if err != nil {
		return engine.Digest{}, err
	}
	return v.digest(result)
}

// digest is equal for equal results, even if the type's codec has a random nonce.
func (v repeatableView) digest(result []byte) (_ engine.Digest, err error) {
	if !builtIn(codecName(v.view.of.settings.Codec)) {
		result, err = seal.Digest(v.view.result, v.view.results, result)
	}
	return sha256.Sum256(result), err
}
