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
	words     = regexp.MustCompile(`[\pL\pN_-]+`)
	addresses = regexp.MustCompile(`[\pL\pN*][\pL\pN*._%+'-]*@[\pL\pN*-]+(\.[\pL\pN*-]+)*`)
	// codes matches words such as 2001, E2001, ORA-00060 and 40P01.
	codes = regexp.MustCompile(`^([A-Z]{0,5}[-_]?\d{2,5}|\d\d[A-Z]\d\d)$`)
	// beforeCode matches the text before a code. After another word, as in "order 4711", a number is an identifier.
	beforeCode = regexp.MustCompile(`(?i)(code|status|state|err|errno|error|reason|result|response|\brc|with|says|said|ed)["':=# ]+$`)
	// beforePart matches the text before the first word of a part of an error.
	beforePart = regexp.MustCompile(`(^|: |[(\[])$`)
)

// Cause returns the text by which an error is grouped: its first line, with "*" for the ID of its entity, for e-mail
// addresses and for other identifiers. Short numbers and error codes stay, because they tell causes apart. constants is
// the text of the entity.Error values that the error wraps, in which a code may stand anywhere.
func Cause(text, id, constants string) string {
	const shortest, digits, lookBack = 4, "0123456789", 20
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	if len(id) >= shortest && words.FindString(id) != id {
		line = strings.ReplaceAll(line, id, "*")
	}
	line = addresses.ReplaceAllString(strings.ReplaceAll(line, strconv.Quote(id), `"*"`), "*")
	isName := len(id) > 1 && strings.Trim(id, digits) != ""
	for _, at := range slices.Backward(words.FindAllStringIndex(line, -1)) {
		before, word := line[max(0, at[0]-lookBack):at[0]], line[at[0]:at[1]]
		standsAlone := beforePart.MatchString(before) || strings.Contains(constants, word)
		isCode := codes.MatchString(word) && word != id && (beforeCode.MatchString(before) || standsAlone && !strings.Contains(id, word))
		isIdentifier := len(word) >= shortest && strings.ContainsAny(word, digits) && !isCode
		if isIdentifier || isName && word == id {
			line = line[:at[0]] + "*" + line[at[1]:]
		}
	}
	return cmp.Or(strings.ToValidUTF8(fmt.Sprintf("%.300s", line), "?"), "(no text)")
}
