// Package awsiam implements both sides of the aws-iam auth method: NewBearerToken creates the bearer token of a login
// from AWS credentials, and Type verifies a token with AWS.
//
// A bearer token contains two signed requests, encoded as JSON and base64. The verifier parses and checks every part
// and sends requests that it builds itself, so nothing from the caller is forwarded unchecked.
package awsiam

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// Headers with additional data, in the spelling of error messages.
const (
	serverIDHeader      = "X-Consul-IAM-ServerID"
	entityMethodHeader  = "X-Consul-IAM-GetEntity-Method"
	entityURLHeader     = "X-Consul-IAM-GetEntity-URL"
	entityHeadersHeader = "X-Consul-IAM-GetEntity-Headers"
	entityBodyHeader    = "X-Consul-IAM-GetEntity-Body"
)

// The AWS requests of a login.
const (
	actionGetCallerIdentity = "GetCallerIdentity"
	actionGetRole           = "GetRole"
	actionGetUser           = "GetUser"
	stsVersion              = "2011-06-15"
	iamVersion              = "2010-05-08"
	formType                = "application/x-www-form-urlencoded; charset=utf-8"
	signatureAlgorithm      = "AWS4-HMAC-SHA256"
	dateLayout              = "20060102T150405Z"
)

// partition is an AWS partition, with separate accounts and endpoints.
type partition struct {
	id       string   // as in ARNs
	prefix   string   // prefix of its region names
	suffixes []string // of host names; the second also supports IPv6
}

// partitions are the partitions in AWS's description of its endpoints.
var partitions = []partition{
	{"aws-cn", "cn-", []string{"amazonaws.com.cn", "api.amazonwebservices.com.cn"}},
	{"aws-eusc", "eusc-", []string{"amazonaws.eu", "api.amazonwebservices.eu"}},
	{"aws-iso", "us-iso-", []string{"c2s.ic.gov", "api.aws.ic.gov"}},
	{"aws-iso-b", "us-isob-", []string{"sc2s.sgov.gov", "api.aws.scloud"}},
	{"aws-iso-e", "eu-isoe-", []string{"cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"}},
	{"aws-iso-f", "us-isof-", []string{"csp.hci.ic.gov", "api.aws.hci.ic.gov"}},
	{"aws-us-gov", "us-gov-", publicSuffixes},
	{"aws", "", publicSuffixes},
}

var publicSuffixes = []string{"amazonaws.com", "api.aws"}

// PartitionOf returns the AWS partition of a region, as in ARNs: "aws", "aws-us-gov", "aws-cn".
func PartitionOf(region string) string {
	i := slices.IndexFunc(partitions, func(p partition) bool { return strings.HasPrefix(region, p.prefix) })
	return partitions[i].id // the last partition matches every region
}

// hostsOf returns the host suffixes of a partition.
func hostsOf(id string) []string {
	for _, p := range partitions {
		if p.id == id {
			return p.suffixes
		}
	}
	return nil
}

// isRegion reports whether s has the form of a region name, such as us-east-1 or us-gov-west-1. Unknown regions are
// accepted.
func isRegion(s string) bool {
	labels := strings.Split(s, "-")
	if len(s) > 32 || len(labels) < 3 {
		return false
	}
	last := len(labels) - 1
	for i, label := range labels {
		from, to := 'a', 'z'
		if i == last {
			from, to = '0', '9'
		}
		if label == "" || strings.ContainsFunc(label, func(r rune) bool { return r < from || r > to }) {
			return false
		}
	}
	return true
}

// isRegionLabel reports whether s can be the region in a signature. Test environments use names like "fake-region"; the
// endpoint verifies the signature, and no host name is derived from s.
func isRegionLabel(s string) bool {
	return s != "" && len(s) <= 32 && containsOnly(s, func(c byte) bool { return c == '-' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' })
}

// signV4 signs req with creds. body is the body of req.
func signV4(ctx context.Context, creds aws.Credentials, req *http.Request, body, service, region string, at time.Time) error {
	sum := sha256.Sum256([]byte(body))
	return v4.NewSigner().SignHTTP(ctx, creds, req, hex.EncodeToString(sum[:]), service, region, at)
}
