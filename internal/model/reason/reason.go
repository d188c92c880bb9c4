// Package reason gives errors a stable code, so that no behaviour depends on their wording. The code is attached where an error is
// made, sent in a response header or in gRPC's details, and tested with Is, also in another process.
package reason

import (
	"errors"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
)

// Metadata has the values that belong to a code, by the keys below.
type Metadata map[string]string

// Keys of the metadata of PermissionMissing and TokenUnverified.
const (
	Accessor   = "accessor"   // of the token
	Permission = "permission" // such as service:write
	Name       = "name"       // of the resource; absent if it has none, or the caller may not know it
	Partition  = "partition"  // absent for the default
	Namespace  = "namespace"  // absent for the default
)

// info is the reason of an error.
type info struct {
	code        Code
	alternative Code // only from a text that stands for two causes
	metadata    Metadata
}

// codedError is an error of this process with a reason.
type codedError struct {
	error
	info
}

func (e *codedError) Unwrap() error { return e.error }

// With returns err with a code, and with its text and kind unchanged.
func With(code Code, err error) error { return WithMetadata(code, nil, err) }

// WithMetadata is With for a code that has metadata.
func WithMetadata(code Code, metadata Metadata, err error) error {
	return &codedError{err, info{code: code, metadata: metadata}}
}

// Relay returns err with the reason of the error response from. Without it the reason of a response is not passed on to an agent's
// own client, since it can be about another token or another cluster.
func Relay(err, from error) error { return &codedError{err, infoOf(from)} }

// Of returns the code of an error of this process, or of an HTTP or gRPC error response in its chain; "" if there is none.
func Of(err error) Code { return infoOf(err).code }

// MetadataOf returns the metadata that belongs to the code of err. It is read-only.
func MetadataOf(err error) Metadata { return infoOf(err).metadata }

// Is reports whether err has one of the codes. An ambiguous response of Consul has two.
func Is(err error, codes ...Code) bool {
	i := infoOf(err)
	return slices.Contains(codes, i.code) || slices.Contains(codes, i.alternative)
}

// TokenUnknown reports whether the servers do not know the token of the request.
func TokenUnknown(err error) bool { return Is(err, TokenNotFound, TokenLost) }

func infoOf(err error) info {
	if coded, ok := errors.AsType[*codedError](err); ok {
		return coded.info
	}
	if response, ok := errors.AsType[*apiclient.ResponseError](err); ok {
		return fromHTTP(response.Code, response.Header, response.Body)
	}
	if response, ok := errors.AsType[api.StatusError](err); ok {
		return fromHTTP(response.Code, nil, response.Body)
	}
	if response, ok := errors.AsType[grpcError](err); ok {
		return fromGRPC(response.GRPCStatus())
	}
	return info{}
}
