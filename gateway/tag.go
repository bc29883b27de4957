package gateway

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/mail"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// A tag is what the struct tag jsonschema says about a field.
type tag struct {
	keywords object // for the document
	items    object // those that apply to each item of a list
	rules    []rule
	required bool // in spite of omitempty
}

// A rule checks a value that [parse] has returned.
type rule func(value any) error

// checkNames matches the keywords that constrain a value.
const checkNames = `((min|max)(Length|Items|Properties|imum)|exclusiveM(in|ax)imum|multipleOf|pattern|format|enum|required|uniqueItems)`

var (
	// keywordList recognizes a tag of the form "minLength=1,maxLength=80" or "required".
	keywordList = regexp.MustCompile(`^\S*=|^(required|uniqueItems)($|,\S|, *\w+=)`)
	// describedList recognizes one of the form "The name,minLength=1". Any other is a description.
	describedList = regexp.MustCompile(`, *` + checkNames + `=|,\w+=|,(required|uniqueItems)(,|$)`)
	// strayCheck finds a keyword in a description, also one of those that other validators have.
	strayCheck = regexp.MustCompile(`\b(` + checkNames + `|min|max|len|[gl]te?|oneof) *=`)
)

// declaresCheck reports whether a tag is meant to constrain its field.
func declaresCheck(text string) bool {
	return keywordList.MatchString(text) || describedList.MatchString(text) || strayCheck.MatchString(text)
}

// parseTag also returns the keywords that have no effect.
func parseTag(text string, s *schema) (t tag, ignored []error) {
	switch {
	case keywordList.MatchString(text):
	case describedList.MatchString(text):
		text = "description=" + text
	default:
		text = "description=" + strings.ReplaceAll(text, ",", `\,`)
	}
	t = tag{keywords: object{}, items: object{}}
	for _, part := range splitKeywords(text) {
		name, value, _ := strings.Cut(part, "=")
		if err := t.add(name, value, s.target()); err != nil {
			ignored = append(ignored, fmt.Errorf("%s: %w", part, err))
		}
	}
	return t, ignored
}

var keywordStart = regexp.MustCompile(`^ *(\w+=|(required|nullable|uniqueItems|deprecated)$)`)

// splitKeywords splits at the commas that a keyword follows, so that a pattern or a description can have others.
func splitKeywords(text string) (parts []string) {
	for piece := range strings.SplitSeq(text, ",") {
		last := len(parts) - 1
		switch {
		case last >= 0 && strings.HasSuffix(parts[last], `\`):
			parts[last] = strings.TrimSuffix(parts[last], `\`) + "," + piece
		case last >= 0 && strings.HasPrefix(parts[last], "enum=") && !keywordStart.MatchString(piece):
			parts = append(parts, "enum="+piece)
		case last < 0 || keywordStart.MatchString(piece) || !takesText(parts[last]):
			parts = append(parts, strings.TrimLeft(piece, " "))
		default:
			parts[last] += "," + piece
		}
	}
	return parts
}

func takesText(part string) bool {
	name, _, _ := strings.Cut(part, "=")
	return slices.Contains([]string{"pattern", "description", "title", "example"}, name)
}

var errWrongType = errors.New("it does not apply to the field's type")

// isAnnotation reports whether a keyword declares no check. Each of these formats admits all values of its type.
func isAnnotation(name, value string, s *schema) bool {
	harmless := map[form]string{stringForm: "password", integerForm: "int64", numberForm: "double", bytesForm: "byte"}
	if name == "format" {
		return value != "" && value == harmless[s.form]
	}
	return name == "writeOnly" || name == "nullable" && value != "false"
}

func (t *tag) add(name, value string, s *schema) error {
	if isAnnotation(name, value, s) {
		if name == "format" {
			t.keywords[name] = value
		}
		return nil
	}
	switch name {
	case "description", "title":
		t.keywords[name] = value
		if strayCheck.MatchString(value) {
			return errors.New("a keyword within a text is not checked; put a comma before it")
		}
	case "required":
		t.required = value != "false"
	case "deprecated":
		t.keywords[name] = value != "false"
	case "example":
		examples, _ := t.keywords["examples"].([]any)
		t.keywords["examples"] = append(examples, literal(value, s))
	case "minItems", "maxItems", "uniqueItems", "minProperties", "maxProperties":
		check, err := collectionRule(t.keywords, name, value, s)
		if err != nil {
			return err
		}
		t.rules = append(t.rules, check)
	default:
		return t.addScalarRule(name, value, s)
	}
	return nil
}

// addScalarRule adds a rule for a string or a number, or for each in a list.
func (t *tag) addScalarRule(name, value string, s *schema) error {
	keywords, ofItems := t.keywords, s.form == listForm
	if ofItems {
		keywords, s = t.items, s.elem.target()
	} else if s.form == quotedForm {
		keywords, s = object{}, s.elem // JSON Schema cannot say it of a string's content
	}
	if listed, _ := keywords["enum"].([]any); name == "enum" && listed != nil {
		keywords["enum"] = append(listed, literal(value, s)) // the rule of the first one sees it
		return nil
	}
	check, err := scalarRule(keywords, name, value, s)
	if err != nil {
		return err
	}
	if ofItems {
		check = eachItem(check)
	}
	t.rules = append(t.rules, check)
	return nil
}

func eachItem(check rule) rule {
	return func(value any) error {
		items, _ := value.([]any)
		for i, item := range items {
			if item == nil {
				continue
			}
			if err := check(item); err != nil {
				return fmt.Errorf("item %d: %w", i, err)
			}
		}
		return nil
	}
}

// scalarRule adds a keyword to those of the document, and returns its rule.
func scalarRule(keywords object, name, value string, s *schema) (rule, error) {
	isText := s.form == stringForm || s.form == textForm
	switch name {
	case "enum":
		if !isText && s.form != integerForm && s.form != numberForm {
			return nil, errWrongType
		}
		keywords[name] = []any{literal(value, s)}
		return func(v any) error { return checkEnum(keywords[name].([]any), v) }, nil
	case "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf":
		if s.form != integerForm && s.form != numberForm && s.form != anyForm {
			return nil, errWrongType
		}
		return numberRule(keywords, name, value)
	case "minLength", "maxLength", "pattern", "format":
		if !isText && (name != "format" || s.form != anyForm) {
			return nil, errWrongType
		}
		return textRule(keywords, name, value)
	}
	return nil, errors.New("the gateway does not know this keyword; its bounds are minimum, maximum, minLength, maxLength, minItems and maxItems")
}

func textRule(keywords object, name, value string) (rule, error) {
	valid, want := formats[value], "the format "+value
	switch name {
	case "format":
		if valid == nil {
			keywords[name] = value
			return nil, errors.New("the gateway does not know this format")
		}
	case "pattern":
		pattern, err := regexp.Compile(value)
		if err != nil {
			return nil, err
		}
		valid, want = pattern.MatchString, "the pattern "+value
	default:
		return sizeRule(keywords, name, value, "characters")
	}
	keywords[name] = value
	return func(v any) error {
		text, _ := v.(string)
		if !valid(text) {
			return fmt.Errorf("expected a string of %s", want)
		}
		return nil
	}, nil
}

var formats = map[string]func(string) bool{
	"date":      func(s string) bool { return succeeded(time.Parse(time.DateOnly, s)) },
	"date-time": func(s string) bool { return succeeded(time.Parse(time.RFC3339, s)) },
	"uuid":      regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`).MatchString,
	"ipv4":      func(s string) bool { return succeeded(netip.ParseAddr(s)) && !strings.Contains(s, ":") },
	"ipv6":      func(s string) bool { return succeeded(netip.ParseAddr(s)) && strings.Contains(s, ":") },
	"email": func(s string) bool {
		a, err := mail.ParseAddress(s)
		return err == nil && a.Address == s
	},
	"uri": func(s string) bool {
		u, err := url.Parse(s)
		return err == nil && u.IsAbs()
	},
}

func succeeded[T any](_ T, err error) bool { return err == nil }

func numberRule(keywords object, name, value string) (rule, error) {
	limit, ok := exact(json.Number(value))
	if !ok || name == "multipleOf" && limit.Sign() <= 0 {
		return nil, errors.New("it needs a suitable number")
	}
	keywords[name] = json.Number(value)
	return func(v any) error {
		n, ok := exact(v)
		if !ok {
			return errors.New("expected a number within the range of float64")
		}
		holds, want := compare(name, n, limit)
		if !holds {
			return fmt.Errorf("expected %s %s", want, value)
		}
		return nil
	}, nil
}

func compare(keyword string, n, limit *big.Rat) (holds bool, want string) {
	order := n.Cmp(limit)
	switch keyword {
	case "minimum":
		return order >= 0, "at least"
	case "maximum":
		return order <= 0, "at most"
	case "exclusiveMinimum":
		return order > 0, "more than"
	case "exclusiveMaximum":
		return order < 0, "less than"
	}
	return new(big.Rat).Quo(n, limit).IsInt(), "a multiple of"
}

// smallNumber bounds the digits and the exponent, on which the cost of exact arithmetic depends.
var smallNumber = regexp.MustCompile(`^-?(0|[1-9]\d{0,400})(\.\d{1,400})?([eE][-+]?\d{1,3})?$`)

// exact returns the value of a number, or of a string with one, as which decimals often travel.
func exact(v any) (*big.Rat, bool) {
	text := fmt.Sprint(v)
	if !smallNumber.MatchString(text) {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

func collectionRule(keywords object, name, value string, s *schema) (rule, error) {
	switch {
	case strings.HasSuffix(name, "Properties") && s.form == mapForm:
		return sizeRule(keywords, name, value, "entries")
	case !strings.HasSuffix(name, "Items") || s.form != listForm:
		return nil, errWrongType
	case name != "uniqueItems":
		return sizeRule(keywords, name, value, "items")
	}
	unique, err := strconv.ParseBool(cmp.Or(value, "true"))
	if err != nil {
		return nil, err
	}
	keywords[name] = unique
	return func(v any) error {
		items, _ := v.([]any)
		seen := map[string]bool{}
		for i, item := range items {
			text := canonical(item)
			if unique && seen[text] {
				return fmt.Errorf("item %d is repeated", i)
			}
			seen[text] = true
		}
		return nil
	}, nil
}

func sizeRule(keywords object, name, value, unit string) (rule, error) {
	limit, err := strconv.ParseUint(value, 10, 31)
	if err != nil {
		return nil, errors.New("it needs a whole number")
	}
	keywords[name] = limit
	isMinimum := strings.HasPrefix(name, "min")
	return func(v any) error {
		switch n := sizeOf(v); {
		case isMinimum && n < int(limit):
			return fmt.Errorf("expected at least %d %s, not %d", limit, unit, n)
		case !isMinimum && n > int(limit):
			return fmt.Errorf("expected at most %d %s, not %d", limit, unit, n)
		}
		return nil
	}, nil
}

func sizeOf(v any) int {
	switch v := v.(type) {
	case string:
		return utf8.RuneCountInString(v)
	case []any:
		return len(v)
	case object:
		return len(v)
	}
	return 0
}

func checkEnum(values []any, v any) error {
	text := canonical(v)
	if slices.ContainsFunc(values, func(listed any) bool { return canonical(listed) == text }) {
		return nil
	}
	return fmt.Errorf("expected one of %.300s", canonical(values))
}

// canonical returns a text that equal values share.
func canonical(v any) string {
	if _, isNumber := v.(json.Number); isNumber {
		if n, ok := exact(v); ok {
			return n.RatString()
		}
	}
	data, _ := json.Marshal(v) // it was JSON
	return string(data)
}

// literal returns the value that a tag's text stands for.
func literal(text string, s *schema) any {
	if s.form.jsonType() == "string" || !json.Valid([]byte(text)) {
		return text
	}
	return parse([]byte(text))
}

// parse decodes valid JSON without rounding its numbers.
func parse(data []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	_ = d.Decode(&v) // it is valid
	return v
}
