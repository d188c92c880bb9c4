package awsapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
)

// transferTime limits an upload.
const transferTime = 15 * time.Minute

// Bucket is a bucket of S3.
type Bucket struct {
	service *Service
	name    string
	base    url.URL // the key follows
}

// NewBucket returns a bucket in the region of cfg. Names with dots, other endpoints with pathStyle set, and buckets of
// local replacements of S3 are addressed by the path.
func NewBucket(ctx context.Context, cfg aws.Config, name, endpoint string, pathStyle bool) (*Bucket, error) {
	s, err := New(ctx, cfg, "s3", endpoint)
	if err != nil {
		return nil, err
	}
	base, err := url.Parse(s.endpoint)
	if err != nil || base.Host == "" {
		return nil, errs.Errorf(errs.Invalid, "the endpoint of S3, %q, is no URL", s.endpoint)
	}
	base.Path = strings.TrimSuffix(base.Path, "/") + "/"
	if pathStyle || strings.Contains(name, ".") { // certificates of S3 cover a single label
		base.Path += name + "/"
	} else {
		base.Host = name + "." + base.Host
	}
	return &Bucket{service: s, name: name, base: *base}, nil
}

// Put stores an object of at most 5 GB. header has its x-amz- settings, such as encryption.
func (b *Bucket) Put(ctx context.Context, key string, content io.ReadSeeker, header http.Header) error {
	sum := sha256.New()
	size, err := io.Copy(sum, content)
	if err != nil {
		return err
	}
	_, err = b.send(ctx, http.MethodPut, key, nil, func() (io.Reader, int64, error) {
		_, err := content.Seek(0, io.SeekStart)
		return content, size, err
	}, hex.EncodeToString(sum.Sum(nil)), header)
	return err
}

// Keys returns all keys with a prefix, in the order of S3.
func (b *Bucket) Keys(ctx context.Context, prefix string) ([]string, error) {
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}}
	var keys []string
	for {
		answer, err := b.send(ctx, http.MethodGet, "", query, nil, emptySum, nil)
		if err != nil {
			return nil, err
		}
		var page struct {
			Keys []string `xml:"Contents>Key"`
			Next string   `xml:"NextContinuationToken"`
		}
		if err := xml.Unmarshal(answer, &page); err != nil {
			return nil, errs.Errorf(errs.Unavailable, "list of keys: %w", err)
		}
		keys = append(keys, page.Keys...)
		if page.Next == "" {
			return keys, nil
		}
		query.Set("continuation-token", page.Next)
	}
}

// Delete removes an object, if it exists.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	_, err := b.send(ctx, http.MethodDelete, key, nil, nil, emptySum, nil)
	return err
}

var emptySum = hex.EncodeToString(sha256.New().Sum(nil))

// send sends a request and retries after temporary errors. body returns the body from the start; nil is none.
func (b *Bucket) send(ctx context.Context, method, key string, query url.Values, body func() (io.Reader, int64, error), sum string, header http.Header) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, transferTime)
	defer cancel()
	at := b.base
	at.Path += key
	at.RawPath = httpbinding.EscapePath(at.Path, false) // as S3 computes the signature
	at.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	pause := backoff.Backoff{First: 200 * time.Millisecond, Last: 2 * time.Second}
	for try := 1; ; try++ {
		req, err := http.NewRequestWithContext(ctx, method, at.String(), nil)
		if err != nil {
			return nil, err
		}
		if body != nil {
			content, size, err := body()
			if err != nil {
				return nil, err
			}
			req.Body, req.ContentLength = io.NopCloser(content), size
		}
		for name, values := range header {
			req.Header[name] = values
		}
		req.Header.Set("X-Amz-Content-Sha256", sum)
		answer, again, err := b.service.do(req, sum, func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
		if err == nil {
			return answer, nil
		}
		if try == tries || !again || !pause.Wait(ctx) {
			return nil, fmt.Errorf("%s s3://%s/%s: %w", method, b.name, key, err)
		}
	}
}
