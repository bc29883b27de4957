//go:build full || acceptance

package main

import (
	"archive/zip"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// hexCodec reads any stored state as a string with its bytes in hexadecimal.
type hexCodec struct{}

func (hexCodec) Name() string { return "hex" }

func (hexCodec) Append(dst []byte, v any) ([]byte, error) {
	return hex.AppendDecode(dst, []byte(v.(string)))
}

func (hexCodec) Decode(data []byte, into any) error {
	*into.(*string) = hex.EncodeToString(data)
	return nil
}

// forEachRelease unpacks a recorded database of each release into a directory.
func forEachRelease(t *testing.T, kind string, test func(t *testing.T, dir string)) {
	const recorded = "../../test/compat/testdata/recorded/"
	files, _ := filepath.Glob(recorded + "*/first." + kind + ".zip")
	for _, file := range append(files, recorded+"0.1.0/ring."+kind+".zip") {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			dir := t.TempDir()
			archive, err := zip.OpenReader(file)
			if err == nil {
				err = errors.Join(os.CopyFS(dir, archive), archive.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
			test(t, dir)
		})
	}
}

func restoreARecordedState(d *repairCluster, url, snapshots string) {
	defer d.stop()
	if strings.HasSuffix(d.t.Name(), "0.1.0") {
		d.deploy(1, newCustomers(false).Type)
		d.want("state restore -y customer ann --from "+url, exitFailure, "stored no entities")
		return
	}
	kind, _, _ := strings.Cut(url, ":")
	db, err := drivers.Stores[kind].OpenSQL(url)
	d.check(err)
	var name, typ, id string
	var data []byte
	query := `SELECT cluster, type, entity, data FROM ` + snapshots + ` WHERE seq > origin AND name = 'state' AND type NOT LIKE '%.%' ORDER BY 2, 3`
	d.check(errors.Join(db.QueryRowContext(d.t.Context(), query).Scan(&name, &typ, &id, &data), db.Close()))
	d.deploy(1, entity.Stored[string](typ, entity.Codec(hexCodec{})))
	d.want(fmt.Sprintf("state restore -y %s %s nobody --cluster %s --from %s", typ, id, name, url), exitFailure, "no such entity", "1 of 2 are done")
	d.want("state get "+typ+" "+id, 0, fmt.Sprintf(`"%x"`, data))
}

func TestRestoreReadsTheSQLiteFileOfEveryRelease(t *testing.T) {
	forEachRelease(t, "sqlite", func(t *testing.T, dir string) {
		withRepairCluster(t, func(d *repairCluster) {
			file := filepath.Join(dir, "store.db")
			before, err := os.ReadFile(file)
			d.check(err)
			restoreARecordedState(d, "sqlite:"+file, "journal_snapshots")
			after, _ := os.ReadFile(file)
			beside, _ := filepath.Glob(file + "-*")
			d.equal("the backup is unchanged", bytes.Equal(before, after) && len(beside) == 0, true)
		})
	})
}

func TestRestoreReadsThePostgresDumpOfEveryRelease(t *testing.T) {
	useToken(t)
	url := pgtest.New(t).URL()
	forEachRelease(t, "postgres", func(t *testing.T, dir string) {
		d := repairClusterOn(t, sqliteURL(t))
		dump, err := os.ReadFile(filepath.Join(dir, "dump"))
		d.check(err)
		db, err := drivers.Stores["postgres"].OpenSQL(url)
		d.check(err)
		_, err = db.ExecContext(t.Context(), "DROP SCHEMA IF EXISTS troupe, public CASCADE; CREATE SCHEMA public;\n"+string(dump))
		d.check(errors.Join(err, db.Close()))
		restoreARecordedState(d, url, "troupe.journal_snapshots")
	})
}
