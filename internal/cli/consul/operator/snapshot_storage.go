package operator

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"

	"github.com/lictor/lictor/internal/lib/awsapi"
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

// bucket is a bucket of S3.
type bucket struct {
	*awsapi.Bucket
	prefix  string // of keys, with a slash at the end
	name    string // of the only object; "" makes an object for each snapshot
	scratch string // directory
	header  http.Header
}

func (b *bucket) put(ctx context.Context, id int64, write func(string) error) error {
	dir, err := os.MkdirTemp(b.scratch, "consul-snapshot-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	path := directory(dir).file(id)
	if err := write(path); err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return b.Put(ctx, b.prefix+cmp.Or(b.name, snapshotName(id)), file, b.header)
}

func (b *bucket) list(ctx context.Context) ([]int64, error) {
	if b.name != "" {
		return nil, nil
	}
	keys, err := b.Keys(ctx, b.prefix+snapshotPrefix)
	for i := range keys {
		keys[i] = strings.TrimPrefix(keys[i], b.prefix)
	}
	return snapshotIDs(keys), err
}

func (b *bucket) remove(ctx context.Context, id int64) error {
	return b.Delete(ctx, b.prefix+snapshotName(id))
}

// storage returns where the configuration wants snapshots.
func (c *agentConfig) storage(ctx context.Context) (snapshotStorage, error) {
	a := c.AWSStorage
	if a.S3Bucket == "" {
		return directory(c.LocalStorage.Path), os.MkdirAll(c.LocalStorage.Path, 0o700)
	}
	options := []func(*awsconfig.LoadOptions) error{awsconfig.WithLogger(logging.Nop{})}
	if a.S3Region != "" {
		options = append(options, awsconfig.WithRegion(a.S3Region))
	}
	if a.AccessKeyID != "" {
		options = append(options, awsconfig.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(a.AccessKeyID, a.SecretAccessKey, a.SessionToken)))
	}
	cfg, err := awsconfig.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return nil, err
	}
	if cfg.Region == "" {
		return nil, fmt.Errorf("the region of bucket %q is missing: set -aws-s3-region or AWS_REGION", a.S3Bucket)
	}
	if a.RoleARN != "" {
		cfg.Credentials = a.assumeRole(cfg)
	}
	to, err := awsapi.NewBucket(ctx, cfg, a.S3Bucket, cmp.Or(a.S3Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3")), a.S3ForcePathStyle)
	if err != nil {
		return nil, err
	}
	b := &bucket{Bucket: to, name: a.S3StaticSnapshotName, scratch: c.Snapshot.LocalScratchPath, header: http.Header{}}
	if prefix := strings.Trim(a.S3KeyPrefix, "/"); prefix != "" {
		b.prefix = prefix + "/"
	}
	switch {
	case a.S3EnableKMS:
		b.header.Set("X-Amz-Server-Side-Encryption", "aws:kms")
		if a.S3KMSKey != "" {
			b.header.Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", a.S3KMSKey)
		}
	case a.S3ServerSideEncryption:
		b.header.Set("X-Amz-Server-Side-Encryption", "AES256")
	}
	return b, nil
}

// assumeRole returns the credentials of the configured role.
func (a *awsStorage) assumeRole(cfg aws.Config) aws.CredentialsProvider {
	client := sts.NewFromConfig(cfg, func(o *sts.Options) {
		if a.STSEndpoint != "" {
			o.BaseEndpoint = &a.STSEndpoint
		}
	})
	name := cmp.Or(a.RoleSessionName, "consul-snapshot")
	if a.WebIdentityTokenFile != "" {
		return aws.NewCredentialsCache(stscreds.NewWebIdentityRoleProvider(client, a.RoleARN, stscreds.IdentityTokenFile(a.WebIdentityTokenFile),
			func(o *stscreds.WebIdentityRoleOptions) { o.RoleSessionName = name }))
	}
	return aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(client, a.RoleARN,
		func(o *stscreds.AssumeRoleOptions) { o.RoleSessionName = name }))
}
