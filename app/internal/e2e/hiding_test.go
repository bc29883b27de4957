package e2e

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

const (
	schemasOfOrders = `SELECT schemaname FROM pg_tables WHERE tablename = 'orders'`
	createOrders    = `CREATE TABLE IF NOT EXISTS orders (id int) -- without a semicolon`
	hidingWarning   = "precedes the application's tables"
)

// The default search path begins with the schema that has the role's name.
func TestSchemaWithTheNameOfTheRole(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	connect := func(t *testing.T, name string) ownDatabase {
		conn, err := pgx.Connect(t.Context(), url+"&dbname="+name)
		succeed(t, err)
		t.Cleanup(func() { _ = conn.Close(context.Background()) })
		return ownDatabase{t, conn}
	}
	server := connect(t, "postgres")
	server.exec(`CREATE ROLE shop LOGIN`)
	for name, test := range map[string]func(*testing.T, ownDatabase){
		"app_table": newTableWouldHide, "store_table": storeWouldHide, "already_hidden": alreadyHidden,
		"chosen_path": pathIsChosen, "other_role": tableOfAnotherRole, "other_store": storeInPublic,
	} {
		server.exec(`CREATE DATABASE ` + name + ` OWNER shop`)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := connect(t, name)
			d.exec(`SET ROLE shop; CREATE TABLE public.orders (id int)`)
			test(t, d)
		})
	}
}

func (d ownDatabase) shopURL() string { return d.url("shop") + "&troupe.schema=shop" }

func (e *embedded) createTables(statements string) error {
	db, err := e.node.SQL()
	succeed(e.t, err)
	return app.CreateTables(e.t.Context(), db, statements)
}

// createOrdersQuietly expects neither an error nor a warning.
func createOrdersQuietly(t *testing.T, url string) {
	t.Helper()
	e := embed(t, "-store", url)
	succeed(t, e.createTables(createOrders))
	if strings.Contains(e.String(), hidingWarning) {
		t.Errorf("an unexpected warning:\n%v", e)
	}
}

func newTableWouldHide(t *testing.T, d ownDatabase) {
	d.exec(`CREATE VIEW public."Open orders" AS TABLE orders`)
	e := embed(t, "-store", d.shopURL())
	mentions(t, e, hidingWarning, "public.orders", "ALTER ROLE shop SET search_path = public, shop")
	mentions(t, e.createTables(createOrders), "would hide public.orders", `"$user", public`)
	mentions(t, e.createTables(`CREATE OR REPLACE VIEW "Open orders" AS TABLE orders`), `would hide public."Open orders"`)
	succeed(t, e.createTables(`CREATE TABLE IF NOT EXISTS public.orders (id int); CREATE TABLE IF NOT EXISTS refunds (id int);`))
	succeed(t, e.stop())

	d.exec(`ALTER ROLE shop IN DATABASE app_table SET search_path = public, shop`)
	createOrdersQuietly(t, d.shopURL())
	d.expect(schemasOfOrders, "public")
}

func storeWouldHide(t *testing.T, d ownDatabase) {
	d.exec(`CREATE TABLE public.leases (flat text); CREATE TABLE public.migrations (name text)`)
	for parameter, path := range map[string]string{"": `"$user", public`, "&search_path=shop,public": "shop,public"} {
		_, err := tryEmbed(t, nil, "-store", d.shopURL()+parameter)
		mentions(t, err, "would hide public.leases, public.migrations", path)
	}
	d.expect(`SELECT nspname FROM pg_namespace WHERE nspname = 'shop'`, "")
	createOrdersQuietly(t, d.shopURL()+"&search_path=public,shop")
}

func alreadyHidden(t *testing.T, d ownDatabase) {
	d.exec(printed(t, "shop") + `CREATE TABLE shop.orders (id int); CREATE TABLE public.leases (flat text)`)
	e := embed(t, "-store", d.shopURL())
	succeed(t, e.createTables(`ALTER TABLE orders ADD IF NOT EXISTS note text;`+createOrders))
	mentions(t, e, hidingWarning)
}

func pathIsChosen(t *testing.T, d ownDatabase) {
	createOrdersQuietly(t, d.shopURL()+"&search_path=shop,public")
	d.expect(schemasOfOrders, "public shop")
}

func tableOfAnotherRole(t *testing.T, d ownDatabase) {
	d.exec(`RESET ROLE; ALTER TABLE orders OWNER TO postgres; CREATE TABLE public.leases (flat text)`)
	createOrdersQuietly(t, d.shopURL())
	d.expect(schemasOfOrders, "public shop")
}

func storeInPublic(t *testing.T, d ownDatabase) {
	d.exec(printed(t, "public"))
	createOrdersQuietly(t, d.shopURL()+"&search_path=shop,public")
}
