package inbox

import (
	"time"

	"github.com/troupe-go/troupe/internal/entities/inbox/note"
	results "github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store/driver"
)

// KeyTimes are the times of a call or a message that decide whether its idempotency key makes it a duplicate.
// They are in Unix microseconds.
type KeyTimes struct {
	Sent int64 // when it was first sent, or 0 if that is unknown
	Due  int64 // 0 unless it was delayed
	// SendersExpiry is set if a command has sent the message to its own entity with its own key. It is when that key
	// expires, counted from the start of the command.
	SendersExpiry int64
}

// A KeyUse says how a command relates to the earlier one whose result is stored under its key.
type KeyUse uint8

// The uses of a key.
const (
	Duplicate KeyUse = iota
	NewUse
	AmbiguousUse // it may be a retry or a further occurrence
)

// sameUse is how much later than its command has assumed a key may expire, because the store counts from the commit.
// It is half of the shortest lifetime, so the expiry of the key's next use is always further away.
const sameUse = 30 * time.Minute

// Classify decides on a command whose key has a result. expiry is the end of that result's original lifetime.
// A command that is sent within the grace after it may still be a timely retry, which was delayed or has another clock.
func (t KeyTimes) Classify(expiry int64) KeyUse {
	sentByKeysUser := t.SendersExpiry != 0
	if sentByKeysUser && expiry < t.SendersExpiry+sameUse.Microseconds() {
		expiry = t.SendersExpiry
	}
	switch {
	case t.Sent >= expiry+results.KeyGrace.Microseconds():
		return NewUse
	case t.Due < expiry:
		return Duplicate
	case sentByKeysUser:
		return NewUse
	}
	return AmbiguousUse
}

// StampKeyTimes records the times of a message that is being sent. See [KeyTimes] for sendersExpiry.
func StampKeyTimes(m *driver.Message, sendersExpiry int64) {
	m.Metadata = note.WithTimes(m.Metadata, note.Times{Sent: m.Sent, Due: m.Due, SendersExpiry: sendersExpiry})
}

// KeyTimesOf returns the times with which a message was first sent.
func KeyTimesOf(m note.Decoded) KeyTimes {
	t, stamped := note.ParseTimes(m.Metadata)
	switch {
	case m.Reminder != "": // each occurrence is sent when it is due
		return KeyTimes{Sent: m.Scheduled()}
	case stamped:
		t.Sent = min(t.Sent, m.Sent)
		return KeyTimes(t)
	case m.Due == 0 && m.ReplyTo == "": // it may be a retried dead letter of any age
		return KeyTimes{}
	}
	return KeyTimes{Sent: m.Sent, Due: m.Due}
}

// WorkBegan returns the extension.BeganKey of a message's method. A durable call is a part of its caller's work, like any
// other call. Any other message begins new work, or a chain of them could never use a key again.
func WorkBegan(m note.Decoded) int64 {
	if m.ReplyTo != "" {
		return max(KeyTimesOf(m).Sent, m.Due)
	}
	return max(m.Sent, m.Scheduled())
}
