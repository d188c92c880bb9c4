package requeststats

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
)

// Status is the result of a request: a status of HTTP or gRPC, or the reason why it has none. In JSON it is its name.
type Status uint16

// The results without a status.
const (
	Unknown      Status = iota // the proxy has counted the request, but not its status
	Abandoned                  // the caller gave up before the response began
	NoResponse                 // the connection or stream ended without a valid response
	NoConnection               // no instance or application accepted the connection
	Truncated                  // the end of a successful response is missing; only in a Failure, since its status has been counted
)

var resultNames = []string{"unknown", "abandoned", "no response", "no connection", "truncated"}

// Statuses of HTTP have their own numbers, and those of gRPC follow.
const (
	firstHTTP  Status = 100
	grpcOK     Status = 1000
	lastGRPC          = grpcOK + Status(codes.Unauthenticated)
	grpcPrefix        = "gRPC "
)

// Canceled is the status of gRPC that a healthy stream also has when its client ends it.
const Canceled = grpcOK + Status(codes.Canceled)

// HTTP returns a status of HTTP, or NoResponse for an invalid one.
func HTTP(status int) Status {
	if status < int(firstHTTP) || status >= int(grpcOK) {
		return NoResponse
	}
	return Status(status)
}

// GRPC returns a status of gRPC. As for most of its clients, an invalid one is its status Unknown.
func GRPC(status int) Status {
	if status < 0 || status > int(lastGRPC-grpcOK) {
		return grpcOK + Status(codes.Unknown)
	}
	return grpcOK + Status(status)
}

// Code returns the number of a status of HTTP or gRPC.
func (s Status) Code() (code int, isGRPC bool) {
	if s >= grpcOK {
		return int(s - grpcOK), true
	}
	return int(s), false
}

// String returns a name such as "502", "gRPC Unavailable" or "abandoned".
func (s Status) String() string {
	switch {
	case int(s) < len(resultNames):
		return resultNames[s]
	case s >= grpcOK:
		return grpcPrefix + codes.Code(s-grpcOK).String()
	}
	return strconv.Itoa(int(s))
}

// MarshalText implements encoding.TextMarshaler.
func (s Status) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. The names of later releases are Unknown.
func (s *Status) UnmarshalText(text []byte) error {
	*s = parseStatus(string(text))
	return nil
}

func parseStatus(name string) Status {
	if status, err := strconv.Atoi(name); err == nil {
		return HTTP(status)
	}
	if code, found := strings.CutPrefix(name, grpcPrefix); found {
		for s := grpcOK; s <= lastGRPC; s++ {
			if codes.Code(s-grpcOK).String() == code {
				return s
			}
		}
	}
	return Status(max(0, slices.Index(resultNames, name)))
}

// Class is a group of statuses.
type Class string

// The values of Class.
const (
	Success     Class = "success"
	Redirect    Class = "redirect"
	ClientError Class = "client-error"
	ServerError Class = "server-error"
	Unanswered  Class = "unanswered"
	Unclassed   Class = "unknown"
)

// grpcServerErrors are the statuses that gRPC maps to HTTP 5xx.
var grpcServerErrors = []codes.Code{
	codes.Unknown, codes.DeadlineExceeded, codes.Unimplemented, codes.Internal, codes.Unavailable, codes.DataLoss,
}

// Class returns the class of the status. A 304 is a success, since the client has the content.
func (s Status) Class() Class {
	switch {
	case s == Unknown:
		return Unclassed
	case s < firstHTTP:
		return Unanswered
	case s < http.StatusMultipleChoices, s == http.StatusNotModified, s == grpcOK:
		return Success
	case s < http.StatusBadRequest:
		return Redirect
	case s < http.StatusInternalServerError:
		return ClientError
	case s < grpcOK, slices.Contains(grpcServerErrors, codes.Code(s-grpcOK)):
		return ServerError
	}
	return ClientError
}

// Failed reports whether a request with this status is listed among the failing ones.
func (s Status) Failed() bool { return s.Class().Failed() }

// Failed is Status.Failed for all statuses of the class.
func (c Class) Failed() bool { return c == ClientError || c == ServerError || c == Unanswered }
