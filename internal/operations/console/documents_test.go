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
		{"", "a", "(no text)"},
	} {
		if got := Cause(c[0], c[1]); got != c[2] {
			t.Errorf("Cause(%q, %q) = %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
