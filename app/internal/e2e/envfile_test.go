package e2e

import (
	"os"
	"testing"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store/postgres"
)

func TestTheSyntaxOfAnEnvFileCreatesNoStore(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Chdir(t.TempDir())
	for _, name := range []string{"shop.db # was sqlite:/old/shop.db", "shop.db # live", "shop.db#live", "shop.db\t; live", `"shop.db"`, "shop.db'", "“shop.db”", "shop.db;", " shop.db", "${NAME}.db", "$name.db", "shop.db#see notes.txt"} {
		t.Setenv("TROUPE_STORE", "sqlite:"+name)
		_, err := tryEmbed(t, nil)
		mentions(t, err, "env file")
	}
	for _, flag := range []string{`-store="sqlite:shop.db"`, `-cluster="shop"`, "-cluster=shop # live", "-store=none # live", `-store-file="url"`} {
		_, err := tryEmbed(t, nil, "-store=sqlite:shop.db", flag)
		mentions(t, err, flag[:6])
	}
	if files, _ := os.ReadDir("."); len(files) > 0 {
		t.Errorf("the refused nodes have created %v", files)
	}

	succeed(t, os.Mkdir("shop #1", 0o700))
	e := embed(t, "-store=sqlite:shop #1/ann's shop.db")
	e.pay(5, 5)
	succeed(t, e.stop())
	succeed(t, os.Rename("shop #1/ann's shop.db", "shop.db # live"))
	embed(t, "-store=sqlite:shop.db # live").pay(1, 6)
}

func TestANewStoreNeedsAPlainName(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Chdir(t.TempDir())
	for name, plain := range map[string]bool{
		"live.db?_busy_timeout=5000": false, "live.db?mode=ro": false, "live.db&cache=shared": false, "live.db;Version=3": false, "file:live.db": false,
		":memory:": false, "%NAME%.db": false, "{{name}}.db": false, "<name>.db": false, "live.db\u200b": false, "live.db -- old": false, "Data Source=live.db": false,
		"live": true, ".live.v1.2.sqlite3": true, "café_店.db": true, "shop - copy (2).db": true, "test#01.db": true, "R&D.db": true, "a@2027-01-01T10:30:00+01:00.db": true,
	} {
		d, err := app.ParseDatabase("sqlite:" + name)
		succeed(t, err)
		db, err := d.Open(t.Context())
		if err == nil {
			succeed(t, db.Close())
		} else {
			mentions(t, err, "letters, digits")
		}
		if _, missing := os.Stat(name); (missing == nil) != plain {
			t.Errorf("%q: got %v; want the file to be created: %t", name, err, plain)
		}
	}
}

func quotedSchema(t *testing.T, d ownDatabase) {
	url := d.url("postgres")
	for _, flags := range [][]string{
		{`-store-schema="billing"`},
		{"-store-schema=billing # live"},
		{"-store", url + "&troupe.schema='billing'"},
		{"-store", url + "&troupe.schema=billing#live"},
	} {
		_, err := tryEmbed(t, nil, append([]string{"-store", url}, flags...)...)
		mentions(t, err, "env file")
	}
	d.expect(`SELECT count(*)::text FROM pg_namespace WHERE nspname LIKE '%billing%'`, "0")
	succeed(t, postgres.Migrate(t.Context(), postgres.Config{URL: url, Schema: `"billing"`}))
	embed(t, "-store", url, `-store-schema="billing"`).pay(1, 1)
}
