package backup

import (
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// testdata/journal-1 is a bucket in the first format of the journal. Never change it: a new format gets a directory of its own.
func TestLoad_StoredJournal(t *testing.T) {
	b, stored := newTestBucket(t), os.DirFS("testdata/journal-1")
	check(t, fs.WalkDir(stored, ".", func(key string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := fs.ReadFile(stored, key)
		b.store(key, content)
		return err
	}))

	data, tx := b.load()
	want := Position{Epoch: 1, Term: 2, Index: 13}
	if !data.Complete || data.Newest != want || data.Archive.Meta.Index != want.Index || data.Time.Format(time.TimeOnly) != "00:00:08" {
		t.Errorf("Load() = %+v, want it complete up to %+v", data, want)
	}
	if !hasKey(tx, "first") || hasKey(tx, "deleted") {
		t.Error("want the key first of the snapshot, and not the key that the journal deletes")
	}

	counter, _, err := tx.KV(nil, tenancy.Default, "counter")
	if err != nil || counter == nil || string(counter.Value) != "second" || counter.CreateIndex != 7 || counter.ModifyIndex != 8 {
		t.Errorf("the key of two check-and-set writes is %+v: %v", counter, err)
	}
	lock, _, err := tx.KV(nil, tenancy.Default, "lock")
	if err != nil || lock == nil || lock.Session != "22222222-0000-4000-8000-000000000000" {
		t.Errorf("the lock is %+v: %v", lock, err)
	}
	token, err := tx.Token(nil, tenancy.Default, "11111111-0000-4000-8000-000000000000")
	if err != nil || token == nil || token.Description != "CI" {
		t.Errorf("the token is missing or has changed: %v", err)
	}
	entry, _, err := tx.ConfigEntry(nil, configentry.KindServiceIntentions, tenancy.Default, "db")
	if err != nil || entry == nil {
		t.Fatalf("the intentions of db are missing: %v", err)
	}
	if sources := entry.ServiceIntentions.Sources; len(sources) != 1 || sources[0].Action != configentry.Deny {
		t.Errorf("the sources of db are %+v, want a denial", sources)
	}
}
