package awslocal

import (
	"cmp"
	"encoding/xml"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"time"
	"uuid"
)

const (
	maxKeys     = 1000
	minPartSize = 5 << 20 // of all parts but the last
)

// Bucket describes a bucket of S3. Only its account has access, whatever its policy allows.
type Bucket struct {
	Name, Account string
	ObjectLock    bool // uploads need a checksum
	PageSize      int  // most keys in a page of a listing; default is 1000
}

// Object is an object in a bucket. It is immutable.
type Object struct {
	Content  []byte
	ETag     string // depends only on the content
	Modified time.Time
	Header   http.Header // content type, user metadata and encryption
}

// s3Bucket is the state of a bucket. The server's mu guards the maps and the policy.
type s3Bucket struct {
	Bucket
	objects map[string]*Object
	uploads map[string]*upload // by ID
	policy  resourcePolicy
}

// upload is a multipart upload in progress.
type upload struct {
	key    string
	header http.Header
	parts  map[string][]byte // by number
}

// CreateBucket creates an empty bucket, in place of any with the same name.
func (s *Server) CreateBucket(b Bucket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.s3Buckets[b.Name] = &s3Bucket{Bucket: b, objects: map[string]*Object{}, uploads: map[string]*upload{}}
}

func (s *Server) putBucketPolicy(q *s3Request) (response, *apiError) {
	policy, err := parseResourcePolicy(string(q.content))
	if err != nil {
		return response{}, newError(http.StatusBadRequest, "MalformedPolicy", "%s", err)
	}
	q.bucket.policy = policy
	return response{status: http.StatusNoContent, header: http.Header{}}, nil
}

// Objects returns the objects of a bucket by key, and the number of its multipart uploads in progress.
func (s *Server) Objects(bucket string) (objects map[string]*Object, uploads int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if b := s.s3Buckets[bucket]; b != nil {
		return maps.Clone(b.objects), len(b.uploads)
	}
	return nil, 0
}

var (
	errNoSuchKey    = newError(http.StatusNotFound, "NoSuchKey", "The specified key does not exist.")
	errNoSuchUpload = newError(http.StatusNotFound, "NoSuchUpload", "The specified upload does not exist.")
	errPrecondition = newError(http.StatusPreconditionFailed, "PreconditionFailed", "A condition of the request does not hold.")
	errConflict     = newError(http.StatusConflict, "ConditionalRequestConflict", "A conflicting operation occurred during the request.")
)

func etag(content []byte) string { return `"` + sha256Hex(content)[:32] + `"` }

func sameETag(a, b string) bool { return strings.Trim(a, `"`) == strings.Trim(b, `"`) }

func (s *Server) getObject(q *s3Request) (response, *apiError) {
	o := q.bucket.objects[q.key]
	if o == nil { // only who may list the bucket learns that a key is missing
		return response{}, cmp.Or(q.require("s3:ListBucket", ""), errNoSuchKey)
	}
	if match := q.Header.Get("If-Match"); match != "" && !sameETag(match, o.ETag) {
		return response{}, errPrecondition
	}
	a := response{status: http.StatusOK, header: o.Header.Clone(), body: o.Content}
	a.header.Set("ETag", o.ETag)
	a.header.Set("Last-Modified", o.Modified.Format(http.TimeFormat))
	if sameETag(q.Header.Get("If-None-Match"), o.ETag) {
		a.status, a.body = http.StatusNotModified, nil
	}
	return a, nil
}

// checkConditions checks the conditions of a write. A write of another request since its arrival is a conflict.
func (q *s3Request) checkConditions() *apiError {
	match, noneMatch, current := q.Header.Get("If-Match"), q.Header.Get("If-None-Match"), q.bucket.objects[q.key]
	if match != "" {
		if err := q.require("s3:GetObject", q.key); err != nil {
			return err
		}
	}
	switch {
	case match == "" && noneMatch == "":
		return nil
	case noneMatch != "" && (noneMatch != "*" || match != ""):
		return newError(http.StatusNotImplemented, "NotImplemented", "If-None-Match has to be *, and the only condition.")
	case match != "" && current == nil:
		return errNoSuchKey
	case current != q.arrived:
		return errConflict
	case noneMatch != "" && current != nil, match != "" && !sameETag(match, current.ETag):
		return errPrecondition
	}
	return nil
}

// store writes an object if the conditions of the request hold.
func (s *Server) store(q *s3Request, content []byte, header http.Header) (*Object, *apiError) {
	if err := q.checkConditions(); err != nil {
		return nil, err
	}
	o := &Object{Content: content, ETag: etag(content), Modified: s.now().UTC().Truncate(time.Second), Header: http.Header{}}
	for name, values := range header {
		if name == "Content-Type" || strings.HasPrefix(name, "X-Amz-Meta-") || strings.HasPrefix(name, "X-Amz-Server-Side-Encryption") {
			o.Header[name] = values
		}
	}
	q.bucket.objects[q.key] = o
	return o, nil
}

func (s *Server) putObject(q *s3Request) (response, *apiError) {
	o, err := s.store(q, q.content, q.Header)
	if err != nil {
		return response{}, err
	}
	return response{status: http.StatusOK, header: http.Header{"Etag": {o.ETag}}}, nil
}

func (s *Server) deleteObject(q *s3Request) (response, *apiError) {
	if err := q.checkConditions(); err != nil {
		return response{}, err
	}
	delete(q.bucket.objects, q.key)
	return response{status: http.StatusNoContent}, nil
}

// deleteObjects reports a denied key in a response with status 200, as S3 does.
func (s *Server) deleteObjects(q *s3Request) (response, *apiError) {
	type object struct {
		Key           string
		Code, Message string `xml:",omitempty"`
	}
	var in struct {
		Object []object
		Quiet  bool
	}
	if !q.hasChecksum {
		return response{}, newError(http.StatusBadRequest, "InvalidRequest", "The request needs Content-MD5 or a checksum.")
	}
	err := xml.Unmarshal(q.content, &in) //nolint:gosec // into plain fields, from a body of limited size
	if err != nil || len(in.Object) == 0 || len(in.Object) > maxKeys {
		return response{}, newError(http.StatusBadRequest, "MalformedXML", "The request has to list 1 to %d objects.", maxKeys)
	}

	var result struct {
		XMLName        xml.Name `xml:"DeleteResult"`
		Deleted, Error []object
	}
	for _, o := range in.Object {
		if err := q.require("s3:DeleteObject", o.Key); err != nil {
			result.Error = append(result.Error, object{Key: o.Key, Code: err.code, Message: err.message})
			continue
		}
		delete(q.bucket.objects, o.Key)
		if !in.Quiet {
			result.Deleted = append(result.Deleted, o)
		}
	}
	return xmlAnswer(http.StatusOK, uuid.NewV4().String(), result), nil
}

type listedObject struct {
	Key, ETag    string
	LastModified time.Time
	Size         int
}

func (s *Server) listObjects(q *s3Request) (response, *apiError) {
	query, size := q.URL.Query(), cmp.Or(q.bucket.PageSize, maxKeys)
	if query.Has("max-keys") {
		n, err := strconv.Atoi(query.Get("max-keys"))
		if err != nil || n < 1 {
			return response{}, newError(http.StatusBadRequest, "InvalidArgument", "max-keys has to be a positive number.")
		}
		size = min(size, n)
	}
	var result struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		KeyCount              int
		IsTruncated           bool
		NextContinuationToken string `xml:",omitempty"`
		Contents              []listedObject
	}
	after := cmp.Or(query.Get("continuation-token"), query.Get("start-after"))
	for _, key := range sortedKeys(q.bucket.objects) {
		if key <= after || !strings.HasPrefix(key, query.Get("prefix")) {
			continue
		}
		if result.KeyCount == size {
			result.IsTruncated, result.NextContinuationToken = true, result.Contents[size-1].Key
			break
		}
		o := q.bucket.objects[key]
		result.Contents = append(result.Contents, listedObject{key, o.ETag, o.Modified, len(o.Content)})
		result.KeyCount++
	}
	return xmlAnswer(http.StatusOK, uuid.NewV4().String(), result), nil
}

func (s *Server) createUpload(q *s3Request) (response, *apiError) {
	id := uuid.NewV4().String()
	q.bucket.uploads[id] = &upload{key: q.key, header: q.Header, parts: map[string][]byte{}}
	return xmlAnswer(http.StatusOK, id, struct {
		XMLName xml.Name `xml:"InitiateMultipartUploadResult"`
		ID      string   `xml:"UploadId"`
	}{ID: id}), nil
}

// upload returns the multipart upload of the request, nil if there is none.
func (q *s3Request) upload() (id string, u *upload) {
	id = q.URL.Query().Get("uploadId")
	if u = q.bucket.uploads[id]; u == nil || u.key != q.key {
		return id, nil
	}
	return id, u
}

func (s *Server) uploadPart(q *s3Request) (response, *apiError) {
	_, u := q.upload()
	if u == nil {
		return response{}, errNoSuchUpload
	}
	u.parts[q.URL.Query().Get("partNumber")] = q.content
	return response{status: http.StatusOK, header: http.Header{"Etag": {etag(q.content)}}}, nil
}

func (s *Server) completeUpload(q *s3Request) (response, *apiError) {
	id, u := q.upload()
	if u == nil {
		return response{}, errNoSuchUpload
	}
	var in struct {
		Part []struct {
			PartNumber int
			ETag       string
		}
	}
	if err := xml.Unmarshal(q.content, &in); err != nil || len(in.Part) == 0 { //nolint:gosec // numbers and strings, of a bounded body
		return response{}, newError(http.StatusBadRequest, "MalformedXML", "The body is not a list of parts.")
	}
	var content []byte
	for i, listed := range in.Part {
		part, found := u.parts[strconv.Itoa(listed.PartNumber)]
		switch {
		case !found || !sameETag(listed.ETag, etag(part)):
			return response{}, newError(http.StatusBadRequest, "InvalidPart", "Part %d was not uploaded.", listed.PartNumber)
		case i > 0 && listed.PartNumber <= in.Part[i-1].PartNumber:
			return response{}, newError(http.StatusBadRequest, "InvalidPartOrder", "The parts are not in ascending order.")
		case i < len(in.Part)-1 && len(part) < minPartSize:
			return response{}, newError(http.StatusBadRequest, "EntityTooSmall", "Part %d is smaller than 5 MiB.", listed.PartNumber)
		}
		content = append(content, part...)
	}
	o, err := s.store(q, content, u.header)
	if err != nil {
		return response{}, err
	}
	delete(q.bucket.uploads, id)
	return xmlAnswer(http.StatusOK, id, struct {
		XMLName xml.Name `xml:"CompleteMultipartUploadResult"`
		ETag    string
	}{ETag: o.ETag}), nil
}

func (s *Server) abortUpload(q *s3Request) (response, *apiError) {
	id, u := q.upload()
	if u == nil {
		return response{}, errNoSuchUpload
	}
	delete(q.bucket.uploads, id)
	return response{status: http.StatusNoContent}, nil
}
