package singleton

import "github.com/troupe-go/troupe/actor"

const (
	// ErrJoined means that this node has already joined the singleton.
	ErrJoined = actor.Error("singleton: already joined on this node")
	// ErrEnded means that this node has ended, and accepts no more messages.
	ErrEnded = actor.Error("singleton: this node has ended")
	// ErrNoOwner means that no instance accepted a message within [Type.Patience]. The message
	// was not handled, so it is safe to send it again. See [Singleton.Why].
	ErrNoOwner = actor.Error("singleton: no instance took the message in time")
	// errFrame: what arrived is not what this version sends.
	errFrame = actor.Error("singleton: frame not understood")
)
