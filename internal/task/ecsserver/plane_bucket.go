package ecsserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/cluster/backup"
	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

const (
	recordKey      = "cluster.json"
	requestTimeout = 15 * time.Second // of a small request to AWS, with its retries
	megabyte       = 1 << 20
)

// errConflict means that another task has written the record, or that this one has and the response was lost.
var errConflict = errors.New("the record has changed")

// bucket has the record and the data of a cluster.
type bucket struct{ *backup.Bucket }

// readRecord returns the record and its ETag, which is "" if there is none.
func (b *bucket) readRecord(ctx context.Context) (r membership.Record, etag string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := b.Client.GetObject(ctx, &s3.GetObjectInput{Bucket: &b.Name, Key: new(recordKey)})
	if _, missing := errors.AsType[*types.NoSuchKey](err); missing {
		return r, "", nil
	} else if err != nil {
		return r, "", fmt.Errorf("cannot read s3://%s/%s: %w", b.Name, recordKey, err)
	}
	defer out.Body.Close()
	if err := json.NewDecoder(io.LimitReader(out.Body, megabyte)).Decode(&r); err != nil {
		return r, "", fmt.Errorf("cannot read s3://%s/%s; if it is damaged, delete it, and the tasks write it again: %w",
			b.Name, recordKey, err)
	}
	if r.Written.IsZero() || aws.ToString(out.ETag) == "" {
		return r, "", fmt.Errorf("s3://%s/%s is not the record of a cluster: delete it, and the tasks write it again", b.Name, recordKey)
	}
	return r, *out.ETag, nil
}

// writeRecord replaces the record with an ETag, or creates it for "". After an error it may have been written, even later.
func (b *bucket) writeRecord(ctx context.Context, r membership.Record, etag string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r.Written = time.Now().UTC()
	body, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	in := &s3.PutObjectInput{Bucket: &b.Name, Key: new(recordKey), Body: bytes.NewReader(body), ContentType: new("application/json")}
	if etag == "" {
		in.IfNoneMatch = new("*")
	} else {
		in.IfMatch = &etag
	}
	_, err = b.Client.PutObject(ctx, in)
	conflicts := []string{"PreconditionFailed", "ConditionalRequestConflict", "NoSuchKey"}
	if refused, ok := errors.AsType[smithy.APIError](err); ok && slices.Contains(conflicts, refused.ErrorCode()) {
		return errConflict
	} else if err != nil {
		return fmt.Errorf("cannot write s3://%s/%s: %w", b.Name, recordKey, err)
	}
	return nil
}
