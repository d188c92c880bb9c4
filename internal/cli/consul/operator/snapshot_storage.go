package operator

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// snapshotStorage has snapshots by ID, which is the time in nanoseconds.
type snapshotStorage interface {
	// put stores a snapshot that write writes to a new file.
	put(ctx context.Context, id int64, write func(file string) error) error
	list(ctx context.Context) ([]int64, error) // ascending
	remove(ctx context.Context, id int64) error
}

const (
	snapshotPrefix = "consul-"
	snapshotSuffix = ".snap"
)

func snapshotName(id int64) string { return fmt.Sprintf("%s%d%s", snapshotPrefix, id, snapshotSuffix) }

// snapshotIDs returns the IDs of names made by snapshotName. Other names are ignored.
func snapshotIDs(names []string) []int64 {
	var all []int64
	for _, name := range names {
		rest, isOurs := strings.CutPrefix(name, snapshotPrefix)
		number, complete := strings.CutSuffix(rest, snapshotSuffix)
		if id, err := strconv.ParseInt(number, 10, 64); err == nil && isOurs && complete && snapshotName(id) == name {
			all = append(all, id)
		}
	}
	slices.Sort(all)
	return all
}

// directory is a local directory.
type directory string

func (d directory) file(id int64) string { return filepath.Join(string(d), snapshotName(id)) }

func (d directory) put(_ context.Context, id int64, write func(string) error) error {
	return write(d.file(id))
}

func (d directory) list(context.Context) ([]int64, error) {
	entries, err := os.ReadDir(string(d))
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return snapshotIDs(names), err
}

func (d directory) remove(_ context.Context, id int64) error { return os.Remove(d.file(id)) }

// storage returns where the configuration wants snapshots.
func (c *agentConfig) storage(ctx context.Context) (snapshotStorage, error) {
	a := c.AWSStorage
	if a.S3Bucket == "" {
		return directory(c.LocalStorage.Path), os.MkdirAll(c.LocalStorage.Path, 0o700)
	}
	cfg, err := a.awsConfig(ctx)
	if err != nil {
		return nil, err
	}
	return newBucket(cfg, a, c.Snapshot.LocalScratchPath)
}
