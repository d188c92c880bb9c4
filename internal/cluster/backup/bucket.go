package backup

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

const (
	requestTimeout = 15 * time.Second // of a small request, with its retries
	megabyte       = 1 << 20
	maxDeletions   = 1000 // S3's limit for one request
)

// Bucket is the bucket of a cluster.
type Bucket struct {
	Client  *s3.Client
	Name    string
	TempDir string // for snapshots during a transfer
}

// OpenBucket returns the bucket with a name, for the role of this task. It sends no request.
func OpenBucket(ctx context.Context, region, name, tempDir string) (*Bucket, error) {
	config, err := awsconfig.LoadDefaultConfig(ctx, awsconfig.WithRegion(region))
	if err != nil {
		return nil, err
	}
	return newBucket(config, name, tempDir), nil
}

func newBucket(config aws.Config, name, tempDir string) *Bucket {
	client := s3.NewFromConfig(config, func(o *s3.Options) {
		o.UsePathStyle = o.BaseEndpoint != nil
		o.DisableLogOutputChecksumValidationSkipped = true
	})
	return &Bucket{Client: client, Name: name, TempDir: tempDir}
}

// withoutRetries is for callers that retry by themselves. The SDK waits seconds between attempts, and stops retrying after many failures.
func withoutRetries(o *s3.Options) { o.Retryer = aws.NopRetryer{} }

// Snapshots returns the names of the snapshots, newest first.
func (b *Bucket) Snapshots(ctx context.Context) ([]SnapshotName, error) {
	all, err := list(ctx, b, Prefix, afterJournal, parseSnapshotName)
	slices.Reverse(all)
	return all, err
}

// segments returns the names of the segments that end after a position, oldest first.
func (b *Bucket) segments(ctx context.Context, after Position) ([]segmentName, error) {
	return list(ctx, b, journalPrefix, keyAfter(after), parseSegmentName)
}

// list returns the names in the order of their keys, without the objects that somebody else has put there.
func list[N any](ctx context.Context, b *Bucket, prefix, after string, parse func(string) (N, bool)) (names []N, err error) {
	pages := s3.NewListObjectsV2Paginator(b.Client, &s3.ListObjectsV2Input{Bucket: &b.Name, Prefix: &prefix, StartAfter: &after})
	for pages.HasMorePages() {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		page, err := pages.NextPage(limited)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("cannot list s3://%s/%s: %w", b.Name, prefix, err)
		}

		for _, object := range page.Contents {
			if name, ok := parse(aws.ToString(object.Key)); ok {
				names = append(names, name)
			}
		}
	}
	return names, nil
}

// transferTimeout gives a stalled transfer up early, and a large one enough time.
func transferTimeout(size int64) time.Duration {
	return requestTimeout + time.Duration(size/megabyte)*time.Second
}

// Upload stores a snapshot.
func (b *Bucket) Upload(ctx context.Context, name SnapshotName, a *Archive) error {
	return b.put(ctx, name.Key(), a.reader(), a.size)
}

func (b *Bucket) put(ctx context.Context, key string, content io.ReadSeeker, size int64, options ...func(*s3.Options)) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout(size))
	defer cancel()
	if _, err := b.Client.PutObject(ctx, &s3.PutObjectInput{Bucket: &b.Name, Key: &key, Body: content}, options...); err != nil {
		return fmt.Errorf("cannot write s3://%s/%s: %w", b.Name, key, err)
	}
	return nil
}

// Download returns a verified snapshot of this or another bucket.
func (b *Bucket) Download(ctx context.Context, bucket, key string) (a *Archive, err error) {
	err = b.get(ctx, bucket, key, func(content io.Reader) error {
		a, err = ReadArchive(b.TempDir, content)
		return err
	})
	return a, err
}

func (b *Bucket) get(ctx context.Context, bucket, key string, read func(io.Reader) error, options ...func(*s3.Options)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deadline := time.AfterFunc(requestTimeout, cancel)
	defer deadline.Stop()

	out, err := b.Client.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key}, options...)
	if err == nil {
		defer out.Body.Close()
		deadline.Reset(transferTimeout(aws.ToInt64(out.ContentLength)))
		err = read(out.Body)
	}
	if err != nil {
		return fmt.Errorf("cannot read s3://%s/%s: %w", bucket, key, err)
	}
	return nil
}

func (b *Bucket) delete(ctx context.Context, keys []string) error {
	for some := range slices.Chunk(keys, maxDeletions) {
		objects := make([]types.ObjectIdentifier, len(some))
		for i := range some {
			objects[i].Key = &some[i]
		}

		limited, cancel := context.WithTimeout(ctx, time.Minute)
		out, err := b.Client.DeleteObjects(limited,
			&s3.DeleteObjectsInput{Bucket: &b.Name, Delete: &types.Delete{Objects: objects, Quiet: new(true)}})
		cancel()
		if err != nil {
			return fmt.Errorf("cannot delete objects in s3://%s: %w", b.Name, err)
		}
		if len(out.Errors) > 0 { // S3 reports them with status 200
			first := out.Errors[0]
			return fmt.Errorf("cannot delete s3://%s/%s: %s: %s",
				b.Name, aws.ToString(first.Key), aws.ToString(first.Code), aws.ToString(first.Message))
		}
	}
	return nil
}
