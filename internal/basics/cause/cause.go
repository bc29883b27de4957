// Package cause reduces errors and stacks to what all victims of one cause have in common.
package cause

import (
	"fmt"
	"regexp"
	"strings"
)

const (
	// causeFrames is the number of stack frames that tell panics apart. The first few are those of the runtime.
	causeFrames = 12
	// causeBytes is how much of each end of a long error tells causes apart. A wrapped error has its root cause at the end.
	causeBytes = 1000
)

var (
	word   = regexp.MustCompile(`[\pL\d_@.+-]+`)
	number = regexp.MustCompile(`\d+`)
)

// Mask hides what differs between the error texts of one cause: the name of the victim, and numbers.
func Mask(text, name string) string {
	if len(text) > 2*causeBytes {
		text = text[:causeBytes] + text[len(text)-causeBytes:]
	}
	text = strings.ReplaceAll(text, fmt.Sprintf("%.80q", name), "#")
	if isShortWord := len(name) <= 8 && word.FindString(name) == name; !isShortWord { // such a name also occurs within other words
		text = strings.ReplaceAll(text, name, "#")
	}
	return MaskWords(text, name)
}

// MaskWords is Mask for whole words only. It keeps the letters around a single number, as in the event
// name opened.v2. A word with more numbers, or with a long one, is taken for an ID.
func MaskWords(text, name string) string {
	return word.ReplaceAllStringFunc(text, func(word string) string {
		numbers := number.FindAllString(word, 2)
		isID := len(numbers) > 1 || len(numbers) == 1 && len(numbers[0]) > 2
		if word == name || isID {
			return "#"
		}
		return number.ReplaceAllString(word, "#")
	})
}

// Frames returns the files and lines of a stack's innermost frames, because unrelated bugs panic with the same message.
func Frames(stack []byte) (frames []string) {
	for line := range strings.Lines(string(stack)) {
		if strings.HasPrefix(line, "\t") && len(frames) < causeFrames {
			frame, _, _ := strings.Cut(line, " +0x")
			frames = append(frames, frame)
		}
	}
	return frames
}
