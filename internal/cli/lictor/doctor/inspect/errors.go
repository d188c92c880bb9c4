package inspect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/aws/smithy-go"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/reason"
)

// Denied reports whether the token lacks a permission.
func Denied(err error) bool {
	var status api.StatusError
	return errors.As(err, &status) && status.Code == http.StatusForbidden
}

// ACLsOff reports whether a request has failed because ACLs are disabled.
func ACLsOff(err error) bool { return reason.Is(err, reason.ACLsDisabled) }

// AccessDenied reports whether the AWS credentials lack a permission.
func AccessDenied(err error) bool {
	var refused smithy.APIError
	if !errors.As(err, &refused) {
		return false
	}
	return strings.HasPrefix(refused.ErrorCode(), "AccessDenied") || refused.ErrorCode() == "AuthorizationError" // the latter from SNS
}

// Failure returns the finding for the error of a request. request says what has failed, such as "cannot list tokens".
func Failure(request string, err error) finding.Finding {
	code, values := Classify(err)
	values["request"] = request
	return finding.New(code, finding.Subject{}, values)
}

// Describe returns an error in the words of its finding.
func Describe(err error) string { return strings.TrimPrefix(Failure("", err).What, ": ") }

// Classify returns the code for the error of a request, and all its values but "request".
func Classify(err error) (finding.Code, finding.Values) {
	var (
		invalid x509.CertificateInvalidError
		dns     *net.DNSError
		timeout net.Error
		status  api.StatusError
		ofAWS   smithy.APIError
	)
	values := finding.Values{"error": err}
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return finding.UntrustedCA, values
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && invalid.Cert != nil:
		if strings.Contains(invalid.Detail, " is after ") { // x509 has compared the times, and has no field for the result
			return finding.PresentedCertificateExpired, finding.Values{"time": invalid.Cert.NotAfter.UTC().Format(time.RFC3339)}
		}
		return finding.PresentedCertificateEarly, finding.Values{"time": invalid.Cert.NotBefore.UTC().Format(time.RFC3339)}
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return finding.CertificateLacksUsage, finding.Values{}
	case errors.As(err, new(x509.HostnameError)):
		return finding.CertificateForOtherName, values
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, http.ErrSchemeMismatch):
		return finding.PortWithoutTLS, values
	case errors.As(err, &dns):
		return finding.HostNotResolved, finding.Values{"host": dns.Name}
	case errors.Is(err, syscall.ECONNREFUSED):
		return finding.RequestConnectionRefused, values
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return finding.RequestTimedOut, values
	case errors.As(err, &status):
		return statusCode(status, reason.TokenUnknown(err)), finding.Values{"status": status.Code,
			"body": fmt.Sprintf("%.300s", status.Body)}
	case errors.As(err, &ofAWS):
		return awsCode(ofAWS), finding.Values{"type": ofAWS.ErrorCode(), "message": ofAWS.ErrorMessage()}
	}
	return finding.RequestFailed, values
}

func statusCode(err api.StatusError, tokenUnknown bool) finding.Code {
	switch {
	case tokenUnknown:
		return finding.RequestTokenUnknown
	case err.Code == http.StatusForbidden:
		return finding.RequestDenied
	case err.Code == http.StatusBadRequest && strings.HasPrefix(err.Body, "Client sent an HTTP request to an HTTPS server"): // net/http
		return finding.PortRequiresTLS
	case err.Code >= http.StatusInternalServerError:
		return finding.RequestFailedAtServer
	}
	return finding.RequestRejected
}

func awsCode(err smithy.APIError) finding.Code {
	switch err.ErrorCode() {
	case "ExpiredToken", "ExpiredTokenException", "InvalidClientTokenId", "UnrecognizedClientException":
		return finding.AWSRejectsCredentials
	case "SignatureDoesNotMatch", "RequestExpired", "RequestTimeTooSkewed":
		return finding.AWSRejectsSignature
	case "AccessDenied", "AccessDeniedException":
		return finding.AWSDeniesAccess
	case "Throttling", "ThrottlingException", "RequestLimitExceeded":
		return finding.AWSThrottles
	}
	return finding.AWSRequestFailed
}

// WhyNoCredentials shortens awscreds.ErrNoCredentials, unless the person can renew them. The SDK's text for a machine without any
// is long.
func WhyNoCredentials(err error) error {
	if awscreds.NeedsLogin(err) {
		return err
	}
	return awscreds.ErrNoCredentials
}
