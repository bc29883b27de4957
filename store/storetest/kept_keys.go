package storetest

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// testKeptKeys gives each form of key an entity, whose message waits, becomes a dead letter and is discarded.
func testKeptKeys(j *inboxTest) {
	if !j.Capabilities().KeepsKeys {
		j.t.Skip("the store expires keys by the clock alone")
	}
	const quoted, unquoted = `"a\"b\\n"`, `a"b\n`
	keys := []string{
		"k", `"k"`, quoted, `"é"`, `{"a":1}`, "\x1fé", "\xff\xff", "a\x00b", "run 1/k",
		strings.Repeat("é", 255), strings.Repeat("long", 512), strings.Repeat(`"`, 400) + "k",
	}
	var ids []driver.ResultQuery
	for i, key := range keys {
		w, m := j.write(strconv.Itoa(i), 0, 0), message(strconv.Itoa(i), "", int64(i%2))
		m.Key, m.Sent = key, time.Now().UnixMicro()
		forms := []string{key, "run 12/" + key}
		if key == quoted {
			forms = append(forms, unquoted, "run 12/"+unquoted)
		}
		for _, form := range forms {
			for _, prefix := range []string{"key:", "fpr:"} {
				id := driver.ResultQuery{Entity: w.Entity, Key: prefix + store.EntityKey(form)}
				ids, w.Results = append(ids, id), append(w.Results, driver.Result{Key: id.Key, Data: []byte("reply"), TTL: time.Second})
			}
		}
		j.equal([]error{j.commit(w), j.enqueue(m), j.enqueue(message(m.Entity, "without a key", 1<<60))}, []error{nil, nil, nil})
	}
	expire := func(want string) {
		j.pass(2 * time.Minute)
		_, err := j.ExpireResults(wait(j.t), driver.MaxPage)
		j.equal(err, nil)
		found, err := j.Results(wait(j.t), j.ring, ids)
		for i, id := range ids {
			j.equal([]any{id, string(found[i].Data), err}, []any{id, want, nil})
		}
	}
	expire("reply")
	for i := range keys {
		j.equal(j.RecordFailure(wait(j.t), "c", j.receive(strconv.Itoa(i)).Messages[0], true, 0), nil)
	}
	expire("reply")
	letters, err := j.DeadLetters(wait(j.t), "c", 0, driver.MaxPage)
	j.equal(err, nil)
	for _, l := range letters {
		_, err := j.RemoveDeadLetter(wait(j.t), "c", l.ID, false, 0)
		j.equal(err, nil)
	}
	expire("")
}

// testRenewedKeys uses a key again. A store that ignored the renewal would apply each repeat of the second use.
func testRenewedKeys(t *testing.T, j *journalTest) {
	if !j.Capabilities().KeepsKeys {
		t.Skip("the store expires keys by the clock alone")
	}
	const key = "key:ann@shop"
	write := func(after int64, r driver.Result) driver.Result {
		w := j.write("a", after, 1)
		w.Results = []driver.Result{r}
		j.equal(j.commit(w), nil)
		found, err := j.Results(wait(t), j.ring, []driver.ResultQuery{{Entity: "a", Key: key}})
		j.equal(err, nil)
		return found[0]
	}
	first := write(0, driver.Result{Key: key, Data: []byte("first"), TTL: time.Hour})
	if left := time.Until(time.UnixMicro(first.Expiry)); left < time.Hour/2 {
		t.Errorf("a result with a TTL of an hour expires in %v", left)
	}
	ignored := write(1, driver.Result{Key: key, Data: []byte("ignored"), TTL: 3 * time.Hour})
	renewed := write(2, driver.Result{Key: key, Data: []byte("second"), TTL: 3 * time.Hour, Renews: true})
	hoursLater := func(r driver.Result) time.Duration {
		return time.UnixMicro(r.Expiry).Sub(time.UnixMicro(first.Expiry)).Round(time.Hour)
	}
	j.equal([]any{string(ignored.Data), hoursLater(ignored)}, []any{"first", time.Duration(0)})
	j.equal([]any{string(renewed.Data), hoursLater(renewed), renewed.Renews}, []any{"second", 2 * time.Hour, false})
}
