package awsapi

import (
	"encoding/xml"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/lib/errs"
)

func in(t *testing.T, region string) aws.Config {
	t.Helper()
	cfg, err := awsconfig.LoadDefaultConfig(t.Context(), awsconfig.WithRegion(region))
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestService_Endpoints(t *testing.T) {
	for _, tc := range []struct{ variable, region, service, want string }{
		{"", "us-west-2", "ecs", "https://ecs.us-west-2.amazonaws.com"},
		{"", "eu-west-1", "ec2", "https://ec2.eu-west-1.amazonaws.com"},
		{"", "cn-north-1", "ecs", "https://ecs.cn-north-1.amazonaws.com.cn"},
		{"", "eusc-de-east-1", "secretsmanager", "https://secretsmanager.eusc-de-east-1.amazonaws.eu"},
		{"", "us-iso-east-1", "ssm", "https://ssm.us-iso-east-1.c2s.ic.gov"},
		{"AWS_USE_FIPS_ENDPOINT", "us-gov-west-1", "ecs", "https://ecs-fips.us-gov-west-1.amazonaws.com"},
		{"AWS_USE_FIPS_ENDPOINT", "us-gov-west-1", "ec2", "https://ec2.us-gov-west-1.amazonaws.com"},
		{"AWS_USE_FIPS_ENDPOINT", "us-gov-west-1", "kms", "https://kms-fips.us-gov-west-1.amazonaws.com"},
		{"AWS_USE_FIPS_ENDPOINT", "us-gov-west-1", "acm-pca", "https://acm-pca.us-gov-west-1.amazonaws.com"},
		{"AWS_USE_FIPS_ENDPOINT", "us-east-1", "ec2", "https://ec2-fips.us-east-1.amazonaws.com"},
		{"AWS_USE_DUALSTACK_ENDPOINT", "eu-central-1", "ecs", "https://ecs.eu-central-1.api.aws"},
		// These are from the SDK's service/ecr v1.72.2 and service/servicediscovery v1.50.0.
		{"AWS_USE_FIPS_ENDPOINT", "us-gov-west-1", "ecr", "https://api.ecr-fips.us-gov-west-1.amazonaws.com"},
		{"AWS_USE_DUALSTACK_ENDPOINT", "us-east-1", "ecr", "https://ecr.us-east-1.api.aws"},
		{"AWS_USE_FIPS_ENDPOINT", "us-gov-west-1", "servicediscovery", "https://servicediscovery-fips.us-gov-west-1.amazonaws.com"},
	} {
		t.Run(tc.variable+" "+tc.region+" "+tc.service, func(t *testing.T) {
			if tc.variable != "" {
				t.Setenv(tc.variable, "true")
			}
			s, err := New(t.Context(), in(t, tc.region), tc.service, "")
			if err != nil || s.endpoint != tc.want {
				t.Errorf("%+v, %v; want %s", s, err, tc.want)
			}
		})
	}
}

// ssmHosts are recorded from the resolver of the SDK's service/ssm v1.85.1, which is slow to compile: the default host, and
// those with FIPS, dual-stack and both.
var ssmHosts = map[string][4]string{
	"us-east-1": {
		"ssm.us-east-1.amazonaws.com", "ssm-fips.us-east-1.amazonaws.com",
		"ssm.us-east-1.api.aws", "ssm-fips.us-east-1.api.aws",
	},
	"us-gov-east-1": {
		"ssm.us-gov-east-1.amazonaws.com", "ssm.us-gov-east-1.amazonaws.com",
		"ssm.us-gov-east-1.api.aws", "ssm-fips.us-gov-east-1.api.aws",
	},
	"cn-northwest-1": {
		"ssm.cn-northwest-1.amazonaws.com.cn", "ssm-fips.cn-northwest-1.amazonaws.com.cn",
		"ssm.cn-northwest-1.api.amazonwebservices.com.cn", "ssm-fips.cn-northwest-1.api.amazonwebservices.com.cn",
	},
	"eusc-de-east-1": {
		"ssm.eusc-de-east-1.amazonaws.eu", "ssm-fips.eusc-de-east-1.amazonaws.eu",
		"ssm.eusc-de-east-1.api.amazonwebservices.eu", "ssm-fips.eusc-de-east-1.api.amazonwebservices.eu",
	},
	"us-isob-east-1": {
		"ssm.us-isob-east-1.sc2s.sgov.gov", "ssm-fips.us-isob-east-1.sc2s.sgov.gov",
		"ssm.us-isob-east-1.api.aws.scloud", "ssm-fips.us-isob-east-1.api.aws.scloud",
	},
	"us-isof-south-1": {
		"ssm.us-isof-south-1.csp.hci.ic.gov", "ssm-fips.us-isof-south-1.csp.hci.ic.gov",
		"ssm.us-isof-south-1.api.aws.hci.ic.gov", "ssm-fips.us-isof-south-1.api.aws.hci.ic.gov",
	},
}

// The derived host names must be the same as in the SDK's clients for the services.
func TestEndpointURL_MatchesSDK(t *testing.T) {
	for region, ofSSM := range ssmHosts {
		for n, kind := range [][2]bool{{false, false}, {true, false}, {false, true}, {true, true}} {
			for i, variable := range []string{"AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT"} {
				t.Setenv(variable, map[bool]string{true: "true", false: "false"}[kind[i]])
			}
			ofECS, err := ecs.NewDefaultEndpointResolverV2().ResolveEndpoint(t.Context(),
				ecs.EndpointParameters{Region: &region, UseFIPS: &kind[0], UseDualStack: &kind[1]})
			if err != nil {
				t.Fatal(err)
			}
			for service, want := range map[string]string{"ssm": ofSSM[n], "ecs": ofECS.URI.Host} {
				s, err := New(t.Context(), in(t, region), service, "")
				if err != nil {
					t.Fatal(err)
				}
				if got, err := url.Parse(s.endpoint); err != nil || got.Host != want {
					t.Errorf("%s, FIPS and dual-stack %v: %s, want %s", region, kind, s.endpoint, want)
				}
			}
		}
	}
}

// The test uses responses of AWS in both protocols.
func TestService_Errors(t *testing.T) {
	for _, tc := range []struct {
		name, body string
		status     int
		kind       errs.Kind
		code       string
		tries      int
	}{
		{"throttled", `{"__type":"ThrottlingException","message":"Rate exceeded"}`, 400, errs.Throttled, "ThrottlingException", 3},
		{"denied", `{"__type":"com.amazonaws#AccessDeniedException","message":"no"}`, 400, errs.Denied, "AccessDeniedException", 1},
		{"denied by EC2", `<Response><Errors><Error><Code>UnauthorizedOperation</Code><Message>no</Message></Error></Errors></Response>`, 403, errs.Denied, "UnauthorizedOperation", 1},
		{"not found", `{"__type":"ParameterNotFound"}`, 400, errs.Unavailable, "ParameterNotFound", 1},
		{"a fault", `<html>`, 503, errs.Unavailable, "503 Service Unavailable", 3},
	} {
		t.Run(tc.name, func(t *testing.T) {
			asked := 0
			srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				asked++
				w.WriteHeader(tc.status)
				_, _ = io.WriteString(w, tc.body)
			}))
			defer srv.Close()
			cfg := aws.Config{Region: "eu-west-1", Credentials: credentials.NewStaticCredentialsProvider("AKIDEXAMPLE", "hunter2", "")}
			s, err := New(t.Context(), cfg, "ec2", srv.URL)
			if err != nil {
				t.Fatal(err)
			}
			var out struct{ XMLName xml.Name }
			err = s.EC2(t.Context(), "DescribeInstances", url.Values{}, &out)
			var said smithy.APIError
			if errs.KindOf(err) != tc.kind || !errors.As(err, &said) || said.ErrorCode() != tc.code || asked != tc.tries {
				t.Errorf("%v, of kind %v, after %d tries", err, errs.KindOf(err), asked)
			}
		})
	}
}

func TestService_EmptyResponse(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer srv.Close()
	cfg := aws.Config{Region: "eu-west-1", Credentials: credentials.NewStaticCredentialsProvider("AKIDEXAMPLE", "hunter2", "")}
	s, err := New(t.Context(), cfg, "ssm", srv.URL)
	if err == nil {
		err = s.JSON(t.Context(), SSM+"DeleteParameter", map[string]string{"Name": "a"}, new(struct{}))
	}
	if err != nil {
		t.Error(err)
	}
}

// The clock of the fake service is wrong, and the service verifies the time of the signature.
func TestService_ClockOffset(t *testing.T) {
	asked := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		now := time.Now().Add(-time.Hour)
		w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
		signed, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
		if err != nil || now.Sub(signed).Abs() > 5*time.Minute {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"__type":"InvalidSignatureException","message":"Signature not yet current"}`)
		}
	}))
	defer srv.Close()
	cfg := aws.Config{Region: "eu-west-1", Credentials: credentials.NewStaticCredentialsProvider("AKIDEXAMPLE", "hunter2", "")}
	s, err := New(t.Context(), cfg, "ecs", srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := s.JSON(t.Context(), ECS+"ListTasks", map[string]string{}, new(struct{})); err != nil {
			t.Error(err)
		}
	}
	if asked != 3 {
		t.Errorf("%d tries for two calls", asked)
	}
}
