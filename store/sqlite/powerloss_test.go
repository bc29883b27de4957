package sqlite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/driver"
	"github.com/ncruces/go-sqlite3/vfs"

	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/store"
	storedriver "github.com/troupe-go/troupe/store/driver"
)

// A faultyDisk passes I/O to real files, and tracks what a power loss could leave of them.
type faultyDisk struct {
	vfs.VFSFilename
	files   map[string]*faultyFile
	full    bool
	onWrite func()
}

type faultyFile struct {
	vfs.FileSharedMemory
	disk     *faultyDisk
	synced   []byte
	unsynced []diskWrite
}

type diskWrite struct {
	at   int
	data []byte
}

func (w diskWrite) onto(image []byte) []byte {
	image = append(image, make([]byte, max(0, w.at+len(w.data)-len(image)))...)
	copy(image[w.at:], w.data)
	return image
}

func (d *faultyDisk) OpenFilename(name *vfs.Filename, flags vfs.OpenFlag) (vfs.File, vfs.OpenFlag, error) {
	synced, _ := os.ReadFile(name.String())
	f, flags, err := d.VFSFilename.OpenFilename(name, flags)
	if err != nil {
		return nil, flags, err
	}
	file := &faultyFile{FileSharedMemory: f.(vfs.FileSharedMemory), disk: d, synced: synced}
	d.files[filepath.Base(name.String())] = file
	return file, flags, nil
}

func (f *faultyFile) WriteAt(data []byte, at int64) (int, error) {
	if f.disk.full {
		return 0, sqlite3.FULL
	}
	f.unsynced = append(f.unsynced, diskWrite{int(at), slices.Clone(data)})
	f.disk.onWrite()
	return f.FileSharedMemory.WriteAt(data, at)
}

func (f *faultyFile) Sync(vfs.SyncFlag) error {
	for _, w := range f.unsynced {
		f.synced = w.onto(f.synced)
	}
	f.unsynced = nil
	return nil
}

// afterPowerLoss keeps, tears or loses each unsynced write.
func (f *faultyFile) afterPowerLoss(random *rand.Rand) []byte {
	image := slices.Clone(f.synced)
	for _, w := range f.unsynced {
		w.data = w.data[:len(w.data)*min(2, random.IntN(6))/2]
		image = w.onto(image)
	}
	return image
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var powerRing = storedriver.TypeID{Cluster: "c", Type: "t"}

// cutPower commits batches, and returns a copy of the files at each write with the sequence
// number that had been acknowledged by then. Each batch first meets a full disk.
func cutPower(t *testing.T, pragmas string) map[string]int64 {
	s, err := Open(t.Context(), Config{Path: filepath.Join(t.TempDir(), "db")})
	noError(t, err)
	owner := storedriver.Ownership{Shard: powerRing.Shard("1"), Epoch: storedriver.Epoch{Term: 1}}
	noError(t, errors.Join(s.Claim(t.Context(), owner), s.Close()))
	images, acknowledged, random := map[string]int64{}, int64(0), rand.New(rand.NewPCG(1, 2))
	disk := &faultyDisk{VFSFilename: vfs.Find("").(vfs.VFSFilename), files: map[string]*faultyFile{}}
	disk.onWrite = func() {
		dir := t.TempDir()
		images[filepath.Join(dir, "db")] = acknowledged
		for _, name := range slices.Sorted(maps.Keys(disk.files)) {
			noError(t, os.WriteFile(filepath.Join(dir, name), disk.files[name].afterPowerLoss(random), 0o600))
		}
	}
	vfs.Register("powerloss", disk)
	defer vfs.Unregister("powerloss")
	s.db, err = driver.Open(source(s.path, time.Second) + "&vfs=powerloss&_pragma=wal_autocheckpoint(10)" + pragmas)
	noError(t, err)
	defer s.Close()
	for ; acknowledged < 3; acknowledged++ {
		r := storedriver.Record{Seq: acknowledged + 1, Name: "e", Data: bytes.Repeat([]byte{byte(acknowledged + 1)}, 5000)}
		b := storedriver.Batch{Writer: "w", Number: r.Seq, Writes: []storedriver.Write{
			{Ownership: owner, Entity: "a", After: acknowledged, Events: []storedriver.Record{r}, Snapshot: &storedriver.Snapshot{Record: r}},
		}}
		if disk.full = true; !errors.Is(s.Commit(t.Context(), b), store.ErrUnknown) {
			t.Fatal("a commit to a full disk did not fail")
		}
		disk.full = false
		noError(t, s.Commit(t.Context(), b))
	}
	return images
}

func checkImages(ctx context.Context, images map[string]int64) error {
	for path, acknowledged := range images {
		s, err := Open(ctx, Config{Path: path})
		if err != nil {
			return err
		}
		h, err := s.Load(ctx, powerRing, []storedriver.Query{{Entity: "a", Limit: 9}, {Entity: "a", Limit: 9, Snapshot: true}})
		if err := errors.Join(err, s.Close()); err != nil {
			return err
		}
		n, snapshot := int64(len(h[0].Events)), h[1].Snapshot
		if n < acknowledged || snapshot.Seq != n || n > 0 && bytes.Count(snapshot.Data, []byte{byte(n)}) != 5000 {
			return fmt.Errorf("%d events and snapshot %d after %d acknowledged commits", n, snapshot.Seq, acknowledged)
		}
	}
	return nil
}

func TestPER08PowerLossAndFullDisk(t *testing.T) {
	tier.Need(t, tier.Full)
	noError(t, checkImages(t.Context(), cutPower(t, "")))
	if checkImages(t.Context(), cutPower(t, "&_pragma=synchronous(off)")) == nil {
		t.Error("the simulation loses nothing even without fsync")
	}
}
