package console

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	words     = regexp.MustCompile(`[\pL\pN_-]+([.,]\d+)*`)
	addresses = regexp.MustCompile(`[\pL\pN*][\pL\pN*._%+'-]*@[\pL\pN*-]+(\.[\pL\pN*-]+)*`)
	// values matches a quoted text after a word, and a capitalized name after a word that introduces one.
	values = regexp.MustCompile(`(\pL+ ")(?:[^"\\]|\\.)*(")|\b((?:for|of|customer|user) )\p{Lu}\p{Ll}[\pL'-]*(?: \p{Lu}[\pL'-]*)*`)
	// codes matches words such as 2001, E2001, ORA-00060 and 40P01, which are codes only in some places.
	codes = regexp.MustCompile(`^([A-Z]{0,5}[-_]?\d{1,6}|\d\d[A-Z]\d\d)$`)
	// plainCodes matches those that count anywhere: most HTTP statuses of errors, and words such as R01 and stolen_card.
	plainCodes = regexp.MustCompile(`^(4[0-2]\d|50\d|[A-Z]\d\d|[a-z]+(_[a-z]+)+|[A-Z]+(_[A-Z]+)+)$`)
	// beforeCode matches the text before a code. After another word, as in "order 4711", a number is an identifier.
	beforeCode = regexp.MustCompile(`(?i)(code|status|state|err|errno|error|reason|result|response|\brc|http|smtp|with|says|said|` +
		`(answer|return|respond|repli|fail|declin|refus|reject)ed)["':=# ]+$`)
	// beforePart matches the text before the first word of a part of an error.
	beforePart = regexp.MustCompile(`(^|: |[(\[])$`)
	currency   = regexp.MustCompile(`^ ?([A-Z]{3}\b|\p{Sc}|cents)`)
)

// Cause returns the text by which an error is grouped: its first line, with "*" for the ID of its entity and for other
// values. It also returns the error codes, which stay because they tell causes apart. constants is the text of the
// entity.Error that the error wraps, in which a code may stand anywhere.
func Cause(text, id, constants string) (cause string, errorCodes []string) {
	const shortest, digits, lookBack = 4, "0123456789", 20
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	if len(id) >= shortest && words.FindString(id) != id {
		line = strings.ReplaceAll(line, id, "*")
	}
	line = addresses.ReplaceAllString(strings.ReplaceAll(line, strconv.Quote(id), `"*"`), "*")
	line = values.ReplaceAllStringFunc(line, maskValue)
	isName := len(id) > 1 && strings.Trim(id, digits) != ""
	for _, at := range slices.Backward(words.FindAllStringIndex(line, -1)) {
		before, word, after := line[max(0, at[0]-lookBack):at[0]], line[at[0]:at[1]], line[at[1]:]
		standsAlone := beforePart.MatchString(before) || strings.Contains(constants, word)
		isInPlace := beforeCode.MatchString(before) || standsAlone && !strings.Contains(id, word)
		isCode := (plainCodes.MatchString(word) || codes.MatchString(word) && isInPlace) && !currency.MatchString(after)
		isValue := strings.ContainsAny(word, digits) && (len(word) >= shortest || strings.Trim(word, digits+"-.,") == "")
		if isName && word == id || isValue && !isCode {
			line = line[:at[0]] + "*" + after
		} else if isCode {
			errorCodes = slices.Insert(errorCodes, 0, word)
		}
	}
	return cmp.Or(strings.ToValidUTF8(fmt.Sprintf("%.300s", line), "?"), "(no text)"), errorCodes
}

func maskValue(match string) string {
	if before, _, _ := strings.Cut(match, `"`); beforeCode.MatchString(before) {
		return match
	}
	return values.ReplaceAllString(match, "$1$3*$2")
}

// NeedsToken replaces the text of an error in a response to a request without the management token.
const NeedsToken = "[the text needs the token]"
