package awslocal

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/test/support/tier"
)

var testBucket = aws.String("state")

func startS3(t *testing.T, o Options) (*Server, *s3.Client) {
	t.Helper()
	s := start(t, Demo(), o)
	s.CreateBucket(Bucket{Name: *testBucket, Account: DemoAccount, PageSize: 2})
	return s, s3.New(s3.Options{
		Region: "us-west-2", BaseEndpoint: aws.String(s.URL()), Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(DemoAccessKey, DemoSecret, ""),
	})
}

// putIf writes an object if it has an ETag: "" for no condition, "*" if there is none.
func putIf(t *testing.T, client *s3.Client, key, content, etag string) (string, error) {
	in := &s3.PutObjectInput{Bucket: testBucket, Key: &key, Body: strings.NewReader(content)}
	if etag == "*" {
		in.IfNoneMatch = &etag
	} else if etag != "" {
		in.IfMatch = &etag
	}
	out, err := client.PutObject(t.Context(), in)
	if err != nil {
		return "", err
	}
	return *out.ETag, nil
}

func mustPut(t *testing.T, client *s3.Client, key, content, etag string) string {
	t.Helper()
	etag, err := putIf(t, client, key, content, etag)
	if err != nil {
		t.Fatal(err)
	}
	return etag
}

func TestS3_Conditions(t *testing.T) {
	_, client := startS3(t, Options{})
	key := aws.String("a b/../c+d//%41")
	_, err := client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: testBucket, Key: key})
	if _, ok := errors.AsType[*types.NoSuchKey](err); !ok {
		t.Errorf("GetObject of a missing key = %v, want NoSuchKey", err)
	}
	_, err = putIf(t, client, *key, "0", `"any"`)
	expectRefusal(t, err, "NoSuchKey")
	first := mustPut(t, client, *key, "1", "*")
	second := mustPut(t, client, *key, "2", first)
	for _, etag := range []string{"*", first} {
		_, err = putIf(t, client, *key, "3", etag)
		expectRefusal(t, err, "PreconditionFailed")
	}
	_, err = client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: testBucket, Key: key, IfNoneMatch: &second})
	expectRefusal(t, err, "NotModified")
	head, err := client.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: testBucket, Key: key})
	if err != nil || *head.ETag != second || *head.ContentLength != 1 {
		t.Errorf("HeadObject() = %+v, %v, want the second version", head, err)
	}
}

// Concurrent clients that count with conditional writes lose no increment.
func TestS3_ConcurrentWrites(t *testing.T) {
	tier.In(t, "unit", "release:local-aws")
	s, client := startS3(t, Options{})
	mustPut(t, client, "count", "0", "*")
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for done := 0; done < 20; {
				out, err := client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: testBucket, Key: aws.String("count")})
				if err != nil {
					t.Error(err)
					return
				}
				text, _ := io.ReadAll(out.Body)
				_ = out.Body.Close()
				n, _ := strconv.Atoi(string(text))
				_, err = putIf(t, client, "count", strconv.Itoa(n+1), *out.ETag)
				if err == nil {
					done++
				} else if e, ok := errors.AsType[smithy.APIError](err); !ok || !strings.Contains(e.ErrorCode(), "ondition") {
					t.Error(err)
					return
				}
			}
		})
	}
	clients.Wait()
	if objects, _ := s.Objects(*testBucket); string(objects["count"].Content) != "80" {
		t.Errorf("the count is %s, want 80", objects["count"].Content)
	}
}

func TestS3_Faults(t *testing.T) {
	var next atomic.Pointer[func() Fault]
	s, client := startS3(t, Options{Fault: func(string, string) Fault {
		if fault := next.Swap(nil); fault != nil {
			return (*fault)()
		}
		return Fault{}
	}})
	next.Store(new(func() Fault { return Fault{Status: http.StatusServiceUnavailable, Code: "SlowDown"} }))
	_, err := putIf(t, client, "key", "refused", "*")
	expectRefusal(t, err, "SlowDown")

	next.Store(new(func() Fault { return Fault{Lost: true} }))
	_, err = putIf(t, client, "key", "lost", "*")
	objects, _ := s.Objects(*testBucket)
	if err == nil || objects["key"] == nil {
		t.Fatalf("a write with a lost response = %v and stores %v, want an error and the object", err, objects)
	}

	next.Store(new(func() Fault { // between the arrival of the request and its execution
		_, _ = putIf(t, client, "key", "faster", "")
		return Fault{}
	}))
	_, err = putIf(t, client, "key", "slower", objects["key"].ETag)
	expectRefusal(t, err, "ConditionalRequestConflict")
}

func TestS3_List(t *testing.T) {
	_, client := startS3(t, Options{})
	for _, key := range []string{"s/3", "s/1", "other", "s/2", "t"} {
		mustPut(t, client, key, key, "")
	}
	var keys []string
	pages := s3.NewListObjectsV2Paginator(client, &s3.ListObjectsV2Input{Bucket: testBucket, Prefix: aws.String("s/")})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range page.Contents {
			keys = append(keys, *o.Key)
		}
	}
	if want := []string{"s/1", "s/2", "s/3"}; !slices.Equal(keys, want) {
		t.Errorf("listed %q, want %q", keys, want)
	}
}

func TestS3_Refusals(t *testing.T) {
	s, client := startS3(t, Options{})
	s.CreateBucket(Bucket{Name: "foreign", Account: "210987654321"})
	get := func(in s3.GetObjectInput) error {
		in.Key = aws.String("key")
		_, err := client.GetObject(t.Context(), &in)
		return err
	}
	expectRefusal(t, get(s3.GetObjectInput{Bucket: aws.String("foreign")}), "AccessDenied")
	expectRefusal(t, get(s3.GetObjectInput{Bucket: aws.String("none")}), "NoSuchBucket")
	expectRefusal(t, get(s3.GetObjectInput{Bucket: testBucket, VersionId: aws.String("1")}), "NotImplemented")
	client = s3.New(s3.Options{
		Region: "us-west-2", BaseEndpoint: aws.String(s.URL()), Credentials: credentials.NewStaticCredentialsProvider(DemoAccessKey, "wrong", ""),
	})
	expectRefusal(t, get(s3.GetObjectInput{Bucket: testBucket}), "SignatureDoesNotMatch")
}

func TestS3_DeleteObjects(t *testing.T) {
	s, client := startS3(t, Options{})
	mustPut(t, client, "a", "1", "")
	mustPut(t, client, "b", "2", "")
	keys := []types.ObjectIdentifier{{Key: new("a")}, {Key: new("c")}}
	in := &s3.DeleteObjectsInput{Bucket: testBucket, Delete: &types.Delete{Objects: keys}}
	out, err := client.DeleteObjects(t.Context(), in)
	if objects, _ := s.Objects(*testBucket); err != nil || len(out.Deleted) != 2 || len(objects) != 1 || objects["b"] == nil {
		t.Errorf("DeleteObjects() = %+v, %v, and leaves %v; want a missing key to count as deleted, and b to stay", out, err, objects)
	}

	in.Delete.Objects = slices.Repeat(in.Delete.Objects, 501)
	_, err = client.DeleteObjects(t.Context(), in)
	expectRefusal(t, err, "MalformedXML")
}
