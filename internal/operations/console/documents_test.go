package console

import (
	"testing"
)

func TestCauseDropsIdentifiersAndKeepsStatusCodes(t *testing.T) {
	for _, c := range [][3]string{
		{"order-7: the bank answered 402\nstack", "order-7", "*: the bank answered 402"},
		{"the bank answered 500", "500", "the bank answered 500"},
		{`no card for "a" in a wallet`, "a", `no card for "*" in a wallet`},
		{"mail to ann@example.org: request 9f3c-77ab failed", "ann@example.org", "mail to *: request * failed"},
		{"no annual plan for ann", "ann", "no annual plan for *"},
		{"no plan for u7", "u7", "no plan for *"},
		{"order 4711: code 2001", "a", "order *: code 2001"},
		{"the bank answered 3000", "p-3000", "the bank answered 3000"},
		{`{"errorCode":"E2001","order":4711}`, "a", `{"errorCode":"E2001","order":*}`},
		{"deadlock (SQLSTATE 40P01)", "a", "deadlock (SQLSTATE 40P01)"},
		{"read tcp 10.0.0.1:51234: reset", "a", "read tcp *:*: reset"},
		{"4711: no label", "4711", "*: no label"},
		{"cannot greet <jo.o'neil+x@mail.example.org>.", "a", "cannot greet <*>."},
		{"no label: 4711", "parcel-4711", "no label: *"},
		{"gateway: 2001", "parcel-4711", "gateway: 2001"},
		{"charged 1250 of 99", "a", "charged * of *"},
		{`upstream 503, reason "Closed"`, "a", `upstream 503, reason "Closed"`},
		{"exit status 2", "a", "exit status 2"},
		{"", "a", "(no text)"},
	} {
		if got, _ := Cause(c[0], c[1], ""); got != c[2] {
			t.Errorf("Cause(%q, %q) = %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
