package workapi

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/entities/limit"
	"github.com/troupe-go/troupe/manage/internal/web"
)

// parseLimitChange reads the query and the form of a change of a limit. It refuses unknown fields,
// since a misspelled key would change all keys.
func parseLimitChange(rawQuery string, form url.Values) (c limit.Change, _ error) {
	query, err := url.ParseQuery(rawQuery)
	keys := query["key"]
	query.Del("key") // it may be empty
	err = cmp.Or(err, web.OnlyFields("query", query, "name"), web.OnlyFields("form", form, "operation", "perKey", "keyRate", "total", "rate", "burst"))
	if err != nil {
		return c, err
	}
	var errs [5]error
	c.Numbers.PerKey, errs[0] = parseCount(form.Get("perKey"))
	c.Numbers.KeyRate, errs[1] = parseRate(form.Get("keyRate"))
	c.Numbers.Total, errs[2] = parseCount(form.Get("total"))
	c.Numbers.Rate, errs[3] = parseRate(form.Get("rate"))
	c.Numbers.Burst, errs[4] = parseCount(form.Get("burst"))
	operation := strings.ToLower(strings.TrimSpace(form.Get("operation")))
	c.All, c.Key = len(keys) == 0, []byte(cmp.Or(keys...))
	c.Reset, c.Pause, c.Resume = operation == "reset", operation == "pause", operation == "resume"
	takesNoNumbers := c.Reset || c.Pause || c.Resume
	switch {
	case len(keys) > 1:
		return c, errors.New("give at most one key")
	case operation != "set" && !takesNoNumbers:
		return c, errors.New("operation must be Set, Reset, Pause or Resume")
	case cmp.Or(errs[:]...) != nil:
		return c, cmp.Or(errs[:]...)
	case takesNoNumbers != (c.Numbers == limit.Numbers{}):
		return c, errors.New("the operation Set needs at least one number, and the others take none")
	}
	return c, c.Check()
}

// parseCount reads a whole number. It returns nil for "".
func parseCount(text string) (*int, error) {
	if text == "" {
		return nil, nil
	}
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil {
		return nil, fmt.Errorf("%.40q is not a whole number such as 1000", text)
	}
	return &n, nil
}

// parseRate reads COUNT/PERIOD, where the period is a duration or only its unit. It returns nil for "".
func parseRate(text string) (*limit.Rate, error) {
	if text == "" {
		return nil, nil
	}
	count, period, _ := strings.Cut(text, "/")
	period = strings.TrimSpace(period)
	units := map[string]string{"s": "1s", "sec": "1s", "second": "1s", "m": "1m", "min": "1m", "minute": "1m", "h": "1h", "hour": "1h", "day": "24h"}
	n, countErr := strconv.Atoi(strings.TrimSpace(count))
	d, periodErr := time.ParseDuration(cmp.Or(units[period], period))
	if countErr != nil || periodErr != nil {
		return nil, fmt.Errorf("%.40q is not a rate such as 10/s, 600/m or 5/30s", text)
	}
	return &limit.Rate{Count: n, Period: d}, nil
}
