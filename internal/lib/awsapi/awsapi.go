// Package awsapi sends single requests to AWS services. It uses the signer, credentials, retries and settings of the AWS SDK, but
// not the SDK's clients: their types for whole services compile for minutes, and add megabytes to every task.
package awsapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/version"
)

const (
	callTime = 10 * time.Second
	maxBytes = 8 << 20
	maxSkew  = 4 * time.Minute // clock offset; AWS rejects signatures with an offset of five minutes
)

// Prefixes of the services' action names.
const (
	CloudWatch = "GraniteServiceVersion20100801."
	ECR        = "AmazonEC2ContainerRegistry_V20150921."
	ECS        = "AmazonEC2ContainerServiceV20141113."
	SSM        = "AmazonSSM."
)

// Service is an AWS service in a region. It is safe for concurrent use.
type Service struct {
	cfg         aws.Config
	name        string // in signatures
	endpoint    string
	retryer     aws.Retryer
	clockOffset atomic.Int64 // clock offset of the service as a time.Duration; 0 for small offsets
}

// New returns a service, such as ecs, in the region of cfg. Without an endpoint it uses the one that a client of the SDK would,
// so a caller reads no variable such as AWS_ENDPOINT_URL_ECS.
func New(ctx context.Context, cfg aws.Config, name, endpoint string) (*Service, error) {
	s := &Service{cfg: cfg, name: name, endpoint: cmp.Or(endpoint, configuredEndpoint(ctx, cfg, name)), retryer: newRetryer(cfg)}
	if s.endpoint != "" {
		return s, nil
	}
	var err error
	s.endpoint, err = endpointURL(ctx, cfg, name)
	return s, err
}

// Call is Service.JSON, or a wrapper that decides which errors its caller can do without.
type Call func(ctx context.Context, target string, input, output any) error

// CallTo returns the calls to a service, which return the errors of New too. They are not safe for concurrent use.
func CallTo(cfg aws.Config, name string) Call {
	var s *Service
	return func(ctx context.Context, target string, input, output any) error {
		if s == nil {
			created, err := New(ctx, cfg, name, "")
			if err != nil {
				return err
			}
			s = created
		}
		return s.JSON(ctx, target, input, output)
	}
}

// Endpoint returns the URL of the service.
func (s *Service) Endpoint() string { return s.endpoint }

// JSON sends a request in the JSON 1.1 protocol, or 1.0 to CloudWatch. target is the action with the service's prefix. It returns
// errs.Throttled for a throttled request, and errs.Denied for a rejected one. The error code is available with
// errors.As and smithy.APIError.
func (s *Service) JSON(ctx context.Context, target string, input, output any) error {
	body, err := json.Marshal(input)
	if err != nil {
		return err
	}
	_, action, _ := strings.Cut(target, ".")
	contentType := "application/x-amz-json-1.1"
	if strings.HasPrefix(target, CloudWatch) {
		contentType = "application/x-amz-json-1.0"
	}
	answer, err := s.call(ctx, action, body, http.Header{"Content-Type": {contentType}, "X-Amz-Target": {target}})
	if err != nil {
		return err
	}
	if len(answer) == 0 { // SSM responds to the deletion of a parameter without a body
		return nil
	}
	if err := json.Unmarshal(answer, output); err != nil {
		return errs.Errorf(errs.Unavailable, "%s: %w", action, err)
	}
	return nil
}

// EC2 sends a request in the protocol of EC2: a form, with an XML response. It returns the errors of JSON.
func (s *Service) EC2(ctx context.Context, action string, form url.Values, output any) error {
	return s.Query(ctx, "2016-11-15", action, form, output)
}

// Query is EC2 for a service with another version of the API, such as Elastic Load Balancing.
func (s *Service) Query(ctx context.Context, apiVersion, action string, form url.Values, output any) error {
	form.Set("Action", action)
	form.Set("Version", apiVersion)
	answer, err := s.call(ctx, action, []byte(form.Encode()), http.Header{"Content-Type": {"application/x-www-form-urlencoded; charset=utf-8"}})
	if err != nil {
		return err
	}
	if err := xml.Unmarshal(answer, output); err != nil {
		return errs.Errorf(errs.Unavailable, "%s: %w", action, err)
	}
	return nil
}

// send sends a request once.
func (s *Service) send(ctx context.Context, body []byte, header http.Header) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = header
	sum := sha256.Sum256(body)
	req.Header.Set("User-Agent", "lictor/"+version.Lictor)
	if s.cfg.Credentials == nil {
		return nil, errors.New("no AWS credentials found")
	}
	creds, err := s.cfg.Credentials.Retrieve(ctx)
	if err != nil {
		// The provider has made its own attempts.
		return nil, retryOverride{error: fmt.Errorf("no AWS credentials found: %w", err), retryable: false}
	}
	at := time.Now().Add(time.Duration(s.clockOffset.Load()))
	if err := v4.NewSigner().SignHTTP(ctx, creds, req, hex.EncodeToString(sum[:]), s.name, s.cfg.Region, at); err != nil {
		return nil, err
	}
	var client aws.HTTPClient = http.DefaultClient
	if s.cfg.HTTPClient != nil {
		client = s.cfg.HTTPClient
	}
	res, err := client.Do(req)
	if err != nil {
		return nil, errs.Errorf(errs.Unavailable, "%w", connectionError{err})
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(res.Body, maxBytes))
	if err != nil {
		return nil, errs.Errorf(errs.Unavailable, "%w", connectionError{err})
	}
	if res.StatusCode == http.StatusOK {
		return answer, nil
	}

	err = statusError{error: responseError(res, answer), status: res.StatusCode}
	if res.StatusCode < http.StatusInternalServerError && s.setClock(res) {
		return nil, retryOverride{error: err, retryable: true}
	}
	return nil, err
}

// setClock stores the clock offset from a response, and reports whether the signature had another one.
func (s *Service) setClock(res *http.Response) bool {
	at, err := http.ParseTime(res.Header.Get("Date"))
	ahead := time.Until(at)
	if err != nil || (ahead-time.Duration(s.clockOffset.Load())).Abs() < maxSkew {
		return false
	}
	s.clockOffset.Store(int64(ahead))
	return true
}

// responseError decodes an error response of JSON 1.1 or the query protocol. For other formats it returns the status.
func responseError(res *http.Response, answer []byte) error {
	apiErr := &smithy.GenericAPIError{Code: res.Status}
	var asJSON struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}
	var asXML struct {
		Code    string `xml:"Errors>Error>Code"`
		Message string `xml:"Errors>Error>Message"`

		Error struct{ Code, Message string } // of the query protocol outside EC2
	}
	if json.Unmarshal(answer, &asJSON) == nil && asJSON.Type != "" {
		apiErr.Code, apiErr.Message = asJSON.Type[strings.LastIndexByte(asJSON.Type, '#')+1:], asJSON.Message
	} else if xml.Unmarshal(answer, &asXML) == nil && cmp.Or(asXML.Code, asXML.Error.Code) != "" {
		apiErr.Code, apiErr.Message = cmp.Or(asXML.Code, asXML.Error.Code), cmp.Or(asXML.Message, asXML.Error.Message)
	}
	kind := errs.Unavailable
	switch code := apiErr.Code; {
	case strings.Contains(code, "Throttl"), strings.Contains(code, "TooManyRequests"), code == "RequestLimitExceeded":
		kind = errs.Throttled
	case strings.Contains(code, "AccessDenied"), code == "UnauthorizedOperation":
		kind = errs.Denied
	}
	return errs.Errorf(kind, "%w", apiErr)
}
