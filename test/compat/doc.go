// Package compat tests compatibility with the released version of Troupe. It has no code of its
// own.
//
// The tests pin text that nodes send, compare or store. The expected values come from the release.
// If a test of stored text fails, restore the text rather than update the test. Text that nodes only
// send or compare may change if the upgrade to the next release is a full stop.
package compat
