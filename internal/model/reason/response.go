package reason

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/lictor/lictor/internal/lib/apiclient"
)

// domain identifies our codes in a google.rpc.ErrorInfo.
const domain = "lictor"

// maxValue limits each value of the metadata, in bytes. Names come from requests, and clients limit the size of headers.
const maxValue = 512

// toSend returns the reason for the response to err. Every response has a code, so that no client falls back to its text.
func toSend(httpStatus int, err error) info {
	coded, ok := errors.AsType[*codedError](err)
	if !ok || coded.code == "" {
		return info{code: ForStatus(httpStatus)}
	}
	for _, value := range coded.metadata {
		if len(value) > maxValue {
			return info{code: coded.code}
		}
	}
	return coded.info
}

// SetHeaders sets the headers of an error response with the given status. err may be nil.
func SetHeaders(h http.Header, httpStatus int, err error) {
	i := toSend(httpStatus, err)
	h.Set(apiclient.ReasonHeader, string(i.code))
	if len(i.metadata) > 0 {
		values := url.Values{}
		for key, value := range i.metadata {
			values.Set(key, value)
		}
		h.Set(apiclient.MetadataHeader, values.Encode())
	}
}

func fromHTTP(httpStatus int, h http.Header, body string) info {
	code := Code(h.Get(apiclient.ReasonHeader))
	if code == "" {
		return fromText(httpStatus, body)
	}
	values, _ := url.ParseQuery(h.Get(apiclient.MetadataHeader)) // the code is valid without them
	metadata := Metadata{}
	for key := range values {
		metadata[key] = values.Get(key)
	}
	return info{code: code, metadata: metadata}
}

// grpcError is an error response of gRPC.
type grpcError interface {
	error
	GRPCStatus() *status.Status
}

// GRPCError returns s as an error with the reason of err in its details. httpStatus is that of the same error in HTTP.
func GRPCError(s *status.Status, httpStatus int, err error) error {
	if detailsOf(s) != nil {
		return s.Err()
	}
	i := toSend(httpStatus, err)
	details := &errdetails.ErrorInfo{Domain: domain, Reason: string(i.code), Metadata: Metadata{}}
	for key, value := range i.metadata {
		details.Metadata[key] = strings.ToValidUTF8(value, "\uFFFD") // protobuf encodes nothing else
	}
	if detailed, err := s.WithDetails(details); err == nil {
		s = detailed
	}
	return s.Err()
}

func fromGRPC(s *status.Status) info {
	if details := detailsOf(s); details != nil {
		return info{code: Code(details.Reason), metadata: details.Metadata}
	}
	return info{}
}

func detailsOf(s *status.Status) *errdetails.ErrorInfo {
	for _, detail := range s.Details() {
		if details, ok := detail.(*errdetails.ErrorInfo); ok && details.Domain == domain {
			return details
		}
	}
	return nil
}
