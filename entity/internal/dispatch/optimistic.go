package dispatch

import (
	"bytes"
	"context"
	"crypto/sha256"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/running"
	"github.com/troupe-go/troupe/entity/internal/spec"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/seal"
)

// A repeatableView is a call of an optimistic view. The engine repeats it after each of the
// entity's methods, to learn whether a promised result has changed. It refers to no incarnation,
// because a promise may outlast that.
type repeatableView struct {
	view        *spec.Method
	site        *running.Site
	arg, caller []byte
}

// readingOf describes a call of an optimistic view that has succeeded. It returns nil if the codec
// fails.
func readingOf(view *spec.Method, c *running.Call, result []byte) *engine.Reading {
	v := repeatableView{view: view, site: c.Site, arg: bytes.Clone(message.Argument(&c.Message))}
	identity, err := view.Identify(v.arg)
	if err != nil {
		return nil
	}
	argument := sha256.Sum256(identity)
	if view.Personal {
		v.caller = bytes.Clone(c.Message.Caller)
		argument = sha256.Sum256(append(argument[:], v.caller...))
	}
	digest, err := v.digest(result)
	if err != nil {
		return nil
	}
	return &engine.Reading{View: c.Message.Method, Argument: argument, Result: digest, Repeat: v.repeat, Bytes: len(v.arg) + len(v.caller)}
}

// repeat returns the digest of the view's result for a state. It does not log a panic, because no
// caller has asked for the view in this state.
func (v repeatableView) repeat(state any) (_ engine.Digest, err error) {
	c := new(running.Call)
	c.Init(context.Background(), v.site, nil, time.Now().Add(spec.DefaultTimeout))
	c.Message.Caller = v.caller
	defer c.End()
	defer func() {
		if p := recover(); p != nil {
			err = callerr.ErrViewPanicked
		}
	}()
	result, err := v.view.Run(state, c.Handle(), v.arg)
	if err != nil {
		return engine.Digest{}, err
	}
	return v.digest(result)
}

// digest is equal for equal results, even if the type's codec has a random nonce.
func (v repeatableView) digest(result []byte) (_ engine.Digest, err error) {
	if !spec.IsBuiltInCodec(v.view.Type.Settings.Codec) {
		result, err = seal.Digest(v.view.Result, v.view.Results, result)
	}
	return sha256.Sum256(result), err
}
