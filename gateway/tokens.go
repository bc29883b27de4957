package gateway

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"
)

// A tokenizer reads the tokens of valid JSON, as a json.Decoder with UseNumber does. That decoder validates and
// decodes each token on its own, which takes several times as long as decoding the whole body.
type tokenizer struct {
	data   []byte
	offset int // just after the last token
}

// nextStart returns the offset of the next token.
func (t *tokenizer) nextStart() int {
	at := t.offset
	for isSeparator(t.data[at]) {
		at++
	}
	return at
}

func isSeparator(b byte) bool { return b <= ' ' || b == ',' || b == ':' }

// more reports whether the current array or object has another element.
func (t *tokenizer) more() bool {
	first := t.data[t.nextStart()]
	return first != ']' && first != '}'
}

// next returns the next token. There must be one.
func (t *tokenizer) next() json.Token {
	start := t.nextStart()
	t.offset = start + 1
	switch first := t.data[start]; first {
	case '{', '}', '[', ']':
		return json.Delim(first)
	case '"':
		return t.finishString(start)
	case 't', 'f':
		t.finishLiteral()
		return first == 't'
	case 'n':
		t.finishLiteral()
		return nil
	default:
		t.finishLiteral()
		return json.Number(t.data[start:t.offset])
	}
}

func (t *tokenizer) finishLiteral() {
	for ; t.offset < len(t.data); t.offset++ {
		if b := t.data[t.offset]; isSeparator(b) || b == ']' || b == '}' {
			return
		}
	}
}

func (t *tokenizer) finishString(start int) string {
	for ; t.data[t.offset] != '"'; t.offset++ {
		if t.data[t.offset] == '\\' {
			t.offset++
		}
	}
	content := t.data[start+1 : t.offset]
	t.offset++
	if bytes.IndexByte(content, '\\') < 0 && utf8.Valid(content) {
		return string(content)
	}
	var unescaped string
	_ = json.Unmarshal(t.data[start:t.offset], &unescaped) // the syntax is valid
	return unescaped
}
