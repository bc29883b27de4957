package stream

import "unicode/utf8"

// CutTail splits off the bytes at the end of a text that begin a character and do not complete it.
func CutTail(text string) (whole, tail string) {
	for i := len(text) - 1; i >= max(len(text)-utf8.UTFMax+1, 0); i-- {
		if !utf8.RuneStart(text[i]) {
			continue
		}
		if !utf8.FullRuneInString(text[i:]) {
			return text[:i], text[i:]
		}
		break
	}
	return text, ""
}

// A Tail is the beginning of a character that a writer keeps for its next chunk.
type Tail struct {
	Text    string
	Encoded []byte // the chunk to write if no other follows, or nil
}
