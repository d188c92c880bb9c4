package awslocal

import (
	"bytes"
	"crypto/md5" //nolint:gosec // Content-MD5
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"uuid"
)

const (
	maxObjectBody   = 256 << 20
	unsignedPayload = "UNSIGNED-PAYLOAD"
	unsignedTrailer = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
	crcHeader       = "x-amz-checksum-crc32"
)

// s3Action is an operation of S3.
type s3Action struct {
	method     string
	onObject   bool
	selector   string                                          // query parameter that selects this action; "" for the default of the method
	params     []string                                        // other supported query parameters
	permission string                                          // "" if run checks it for each key
	run        func(*Server, *s3Request) (response, *apiError) // called with s.mu held
}

var s3Actions = map[string]s3Action{
	"ListObjectsV2": {
		http.MethodGet, false, "list-type", []string{"prefix", "start-after", "continuation-token", "max-keys"},
		"s3:ListBucket", (*Server).listObjects,
	},
	"PutBucketPolicy":         {http.MethodPut, false, "policy", nil, "s3:PutBucketPolicy", (*Server).putBucketPolicy},
	"GetObject":               {http.MethodGet, true, "", nil, "s3:GetObject", (*Server).getObject},
	"HeadObject":              {http.MethodHead, true, "", nil, "s3:GetObject", (*Server).getObject},
	"PutObject":               {http.MethodPut, true, "", nil, "s3:PutObject", (*Server).putObject},
	"DeleteObject":            {http.MethodDelete, true, "", nil, "s3:DeleteObject", (*Server).deleteObject},
	"DeleteObjects":           {http.MethodPost, false, "delete", nil, "", (*Server).deleteObjects},
	"CreateMultipartUpload":   {http.MethodPost, true, "uploads", nil, "s3:PutObject", (*Server).createUpload},
	"UploadPart":              {http.MethodPut, true, "uploadId", []string{"partNumber"}, "s3:PutObject", (*Server).uploadPart},
	"CompleteMultipartUpload": {http.MethodPost, true, "uploadId", nil, "s3:PutObject", (*Server).completeUpload},
	"AbortMultipartUpload":    {http.MethodDelete, true, "uploadId", nil, "s3:AbortMultipartUpload", (*Server).abortUpload},
}

// s3Request is a request to S3.
type s3Request struct {
	*http.Request
	who         principal
	name, key   string // of the bucket and the object
	bucket      *s3Bucket
	policy      resourcePolicy // of the bucket, when the request arrived
	arrived     *Object        // the object when the request arrived, nil for none
	content     []byte
	hasChecksum bool
}

// s3Call is apiCall for S3.
func (s *Server) s3Call(r *http.Request, g signature, call *Call) func() response {
	q := s.newS3Request(r)
	call.Service, call.Action = "s3", q.action()
	body, unreadable := io.ReadAll(io.LimitReader(r.Body, maxObjectBody+1))
	run := func() (response, *apiError) {
		if unreadable != nil {
			return response{}, newError(http.StatusBadRequest, "IncompleteBody", "The body cannot be read: %s", unreadable)
		}
		if len(body) > maxObjectBody {
			return response{}, newError(http.StatusBadRequest, "EntityTooLarge", "The local AWS accepts %d bytes at once.", maxObjectBody)
		}
		var err *apiError
		if q.who, err = s.authenticate(r, g, body); err != nil {
			return response{}, err
		}
		call.by(q.who)
		if s.throttled("s3", call.Action, q.who.account) != nil {
			return response{}, newError(http.StatusServiceUnavailable, "SlowDown", "Please reduce your request rate.")
		}
		if err := q.decode(body); err != nil {
			return response{}, err
		}
		return s.runS3(q, call.Action)
	}
	return func() response {
		a, err := run()
		if err != nil {
			return s3Error(err)
		}
		return a
	}
}

// newS3Request finds the bucket in the host name, or else in the path.
func (s *Server) newS3Request(r *http.Request) *s3Request {
	s.mu.RLock()
	defer s.mu.RUnlock()
	q := &s3Request{Request: r, key: strings.TrimPrefix(r.URL.Path, "/")}
	if q.name, _, _ = strings.Cut(r.Host, "."); s.s3Buckets[q.name] == nil {
		q.name, q.key, _ = strings.Cut(q.key, "/")
	}
	if q.bucket = s.s3Buckets[q.name]; q.bucket != nil {
		q.arrived = q.bucket.objects[q.key]
		q.policy = q.bucket.policy
	}
	return q
}

// action returns the name of the operation, or "" if it or one of its parameters is not supported.
func (q *s3Request) action() string {
	if q.Header.Get("Range") != "" || q.Header.Get("X-Amz-Copy-Source") != "" {
		return ""
	}
	query := q.URL.Query()
	query.Del("x-id") // the SDKs' name of the operation
	for name, a := range s3Actions {
		unknown := func(param string) bool { return param != a.selector && !slices.Contains(a.params, param) }
		if a.method == q.Method && a.onObject == (q.key != "") && (a.selector == "" || query.Has(a.selector)) &&
			!slices.ContainsFunc(slices.Collect(maps.Keys(query)), unknown) {
			return name
		}
	}
	return ""
}

// decode sets the content of the request, and verifies its checksums.
func (q *s3Request) decode(body []byte) *apiError {
	q.content = body
	crc, digest := q.Header.Get(crcHeader), q.Header.Get("Content-MD5")
	if q.Header.Get("X-Amz-Content-Sha256") == unsignedTrailer {
		var err error
		if q.content, err = io.ReadAll(httputil.NewChunkedReader(bytes.NewReader(body))); err != nil {
			return newError(http.StatusBadRequest, "IncompleteBody", "The chunks cannot be read: %s", err)
		}
		if i := bytes.LastIndex(body, []byte(crcHeader+":")); i >= 0 {
			crc = string(bytes.TrimSpace(body[i+len(crcHeader)+1:]))
		}
	}
	if q.Method != http.MethodPut && !q.URL.Query().Has("delete") { // the checksum of CompleteMultipartUpload is that of the object
		return nil
	}
	encode := base64.StdEncoding.EncodeToString
	sum := md5.Sum(q.content) //nolint:gosec // Content-MD5
	if digest != "" && digest != encode(sum[:]) ||
		crc != "" && crc != encode(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(q.content))) {
		return newError(http.StatusBadRequest, "BadDigest", "The checksum does not match the content.")
	}
	q.hasChecksum = crc != "" || digest != ""
	return nil
}

func (s *Server) runS3(q *s3Request, action string) (response, *apiError) {
	a, supported := s3Actions[action]
	if !supported {
		return response{}, newError(http.StatusNotImplemented, "NotImplemented", "The local AWS does not support %s %s", q.Method, q.URL)
	}
	if q.bucket == nil {
		return response{}, newError(http.StatusNotFound, "NoSuchBucket", "The bucket %s does not exist.", q.name)
	}
	if a.permission != "" {
		if err := q.require(a.permission, q.key); err != nil {
			return response{}, err
		}
	}
	if q.bucket.ObjectLock && q.Method == http.MethodPut && !q.hasChecksum {
		return response{}, newError(http.StatusBadRequest, "InvalidRequest", "An upload to a bucket with Object Lock needs a checksum.")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return a.run(s, q)
}

// require returns an error unless the caller may perform action on an object, or with an empty key on the bucket.
func (q *s3Request) require(action, key string) *apiError {
	resource := "arn:aws:s3:::" + q.name
	if key != "" {
		resource += "/" + key
	}
	if q.who.account != q.bucket.Account {
		return accessDenied(q.who, action, resource)
	}
	keys := conditionKeys{}
	for _, name := range []string{"x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id"} {
		if value := q.Header.Get(name); value != "" {
			keys["s3:"+name] = value
		}
	}
	return q.who.requireOn(q.policy, keys, action, resource)
}

func s3Error(e *apiError) response {
	if e == errUnknownToken {
		e = newError(e.status, "InvalidAccessKeyId", "The access key does not exist.")
	}
	a := xmlAnswer(e.status, uuid.NewV4().String(), struct {
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: e.code, Message: e.message})
	a.code = e.code
	return a
}
