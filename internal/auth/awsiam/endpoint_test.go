package awsiam

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/lictor/lictor/internal/lib/errs"
)

// A login in each AWS partition uses the documented hosts and regions, and is accepted by a method that trusts a role
// there.
func TestPartitions_Login(t *testing.T) {
	usual, fips, dual, both := endpointKind{}, endpointKind{fips: true}, endpointKind{dualStack: true}, endpointKind{true, true}
	for _, tc := range []struct {
		region, partition string
		kind              endpointKind
		sts, iam, scope   string
	}{
		{"eu-central-1", "aws", usual, "sts.eu-central-1.amazonaws.com", "iam.amazonaws.com", "us-east-1"},
		{"us-east-2", "aws", fips, "sts-fips.us-east-2.amazonaws.com", "iam-fips.amazonaws.com", "us-east-1"},
		{"eu-central-1", "aws", dual, "sts.eu-central-1.api.aws", "iam.global.api.aws", "us-east-1"},
		{"us-east-1", "aws", both, "sts-fips.us-east-1.api.aws", "iam-fips.global.api.aws", "us-east-1"},
		{"us-gov-east-1", "aws-us-gov", usual, "sts.us-gov-east-1.amazonaws.com", "iam.us-gov.amazonaws.com", "us-gov-west-1"},
		{"us-gov-east-1", "aws-us-gov", fips, "sts.us-gov-east-1.amazonaws.com", "iam.us-gov.amazonaws.com", "us-gov-west-1"},
		{"us-gov-west-1", "aws-us-gov", dual, "sts.us-gov-west-1.api.aws", "iam.us-gov.api.aws", "us-gov-west-1"},
		{"cn-northwest-1", "aws-cn", usual, "sts.cn-northwest-1.amazonaws.com.cn", "iam.cn-north-1.amazonaws.com.cn", "cn-north-1"},
		{"cn-north-1", "aws-cn", dual, "sts.cn-north-1.api.amazonwebservices.com.cn", "iam.global.api.amazonwebservices.com.cn", "cn-north-1"},
		{"eusc-de-east-1", "aws-eusc", usual, "sts.eusc-de-east-1.amazonaws.eu", "iam.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1"},
		{"eusc-de-east-1", "aws-eusc", dual, "sts.eusc-de-east-1.api.amazonwebservices.eu", "iam.global.api.amazonwebservices.eu", "eusc-de-east-1"},
		{"us-iso-west-1", "aws-iso", usual, "sts.us-iso-west-1.c2s.ic.gov", "iam.us-iso-east-1.c2s.ic.gov", "us-iso-east-1"},
		{"us-isob-east-1", "aws-iso-b", usual, "sts.us-isob-east-1.sc2s.sgov.gov", "iam.us-isob-east-1.sc2s.sgov.gov", "us-isob-east-1"},
		{"eu-isoe-west-1", "aws-iso-e", usual, "sts.eu-isoe-west-1.cloud.adc-e.uk", "iam.eu-isoe-west-1.cloud.adc-e.uk", "eu-isoe-west-1"},
		{"us-isof-south-1", "aws-iso-f", usual, "sts.us-isof-south-1.csp.hci.ic.gov", "iam.us-isof-south-1.csp.hci.ic.gov", "us-isof-south-1"},
	} {
		if got := PartitionOf(tc.region); got != tc.partition {
			t.Errorf("%s is in %s, want %s", tc.region, got, tc.partition)
		}
		b := builderFor("ecs-task-web")
		b.region, b.kind = tc.region, tc.kind
		moved := strings.NewReplacer("arn:aws:", "arn:"+tc.partition+":")
		fake := newFakeAWS()
		fake.sts, fake.iam = []reply{xmlReply(moved.Replace(stsReply))}, []reply{xmlReply(moved.Replace(iamReply))}
		method := with(detailed(), "BoundIAMPrincipalARNs", []any{moved.Replace("arn:aws:iam::123456789012:role/consul-ecs/*")})
		if _, err := open(t, method, fake).Verify(t.Context(), mustBuild(t, b)); err != nil {
			t.Errorf("%s, %+v: %v", tc.region, tc.kind, err)
			continue
		}
		for _, r := range fake.requests {
			host, scope := tc.sts, "/"+tc.region+"/sts/"
			if strings.HasPrefix(r.URL.Host, "iam") {
				host, scope = tc.iam, "/"+tc.scope+"/iam/"
			}
			if r.URL.Host != host || !strings.Contains(r.Header.Get("Authorization"), scope) {
				t.Errorf("%s, %+v: %s was asked as %s; want %s%s", tc.region, tc.kind, r.URL, r.Header.Get("Authorization"), host, scope)
			}
		}
	}
}

// Each AWS partition is authoritative only for its own accounts.
func TestAttack_AccountOfAnotherPartition(t *testing.T) {
	method := with(simple(), "BoundIAMPrincipalARNs", []any{"arn:aws:iam::123456789012:role/ecs-task-web", "arn:aws-cn:iam::210987654321:role/x"})
	token := forge(t, func(p *parts) { p.url = "https://sts.cn-north-1.amazonaws.com.cn/" })
	_, err := open(t, method, newFakeAWS()).Verify(t.Context(), token)
	wantError(t, err, errs.Denied, "IAM principal arn:aws:iam::123456789012:role/ecs-task-web is not trusted")
}

func TestEndpoints_Environment(t *testing.T) {
	for name, want := range map[string]endpointKind{"AWS_USE_FIPS_ENDPOINT": {fips: true}, "AWS_USE_DUALSTACK_ENDPOINT": {dualStack: true}, "LICTOR_NOTHING": {}} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "true")
			cfg, err := config.LoadDefaultConfig(t.Context(), config.WithRegion("us-east-1"), config.WithCredentialsProvider(aws.AnonymousCredentials{}))
			if got := kindOf(cfg); err != nil || got != want {
				t.Errorf("%+v, %v", got, err)
			}
		})
	}
}

func TestEndpoints_Proxy(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://proxy.internal:3128")
	t.Setenv("NO_PROXY", ".vpce.amazonaws.com")
	transport := new(Type).sharedTransport().(*http.Transport)
	for target, want := range map[string]string{
		"https://sts.us-east-1.amazonaws.com/":    "http://proxy.internal:3128",
		"https://iam.amazonaws.com/":              "http://proxy.internal:3128",
		"https://x.sts.vpce.amazonaws.com/":       "",
		"http://127.0.0.1:4566/":                  "",
		"https://sts.cn-north-1.amazonaws.com.cn": "http://proxy.internal:3128",
	} {
		u, err := url.Parse(target)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if transport.Proxy != nil {
			if via, err := transport.Proxy(&http.Request{URL: u}); err == nil && via != nil {
				got = via.String()
			}
		}
		if got != want {
			t.Errorf("%s goes through %q, want %q", target, got, want)
		}
	}
}
