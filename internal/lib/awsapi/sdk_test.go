package awsapi

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	elb "github.com/aws/aws-sdk-go-v2/service/elasticloadbalancingv2"
	"github.com/aws/aws-sdk-go-v2/service/secretsmanager"
	"github.com/aws/smithy-go/logging"

	"github.com/lictor/lictor/internal/lib/errs"
)

// outcome is a response of AWS, or an error of the connection.
type outcome struct {
	status int
	code   string
	err    error
}

var (
	success    = outcome{status: 200}
	throttling = outcome{status: 400, code: "ThrottlingException"}
	outage     = outcome{status: 500, code: "ServerException"}
)

// memoryAWS is an HTTP client that returns its outcomes in a cycle.
type memoryAWS struct {
	outcomes []outcome
	hosts    []string // of each request
}

func (m *memoryAWS) Do(r *http.Request) (*http.Response, error) {
	o := m.outcomes[len(m.hosts)%len(m.outcomes)]
	m.hosts = append(m.hosts, r.URL.Host)
	if o.err != nil {
		return nil, o.err
	}
	body := strings.NewReader(fmt.Sprintf(`{"__type":%q}`, o.code))
	return &http.Response{StatusCode: o.status, Header: http.Header{}, Body: io.NopCloser(body)}, nil
}

func inMemory(cfg aws.Config, outcomes ...outcome) (aws.Config, *memoryAWS) {
	m := &memoryAWS{outcomes: outcomes}
	cfg.HTTPClient = m
	cfg.Credentials = credentials.NewStaticCredentialsProvider("AKIDEXAMPLE", "hunter2", "")
	cfg.Logger = logging.Nop{}
	return cfg, m
}

func open(t *testing.T, cfg aws.Config, service string) *Service {
	t.Helper()
	s, err := New(t.Context(), cfg, service, "")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func listClusters(ctx context.Context, s *Service) error {
	_, err := ECSClient{s}.ListClusters(ctx)
	return err
}

// sdkCalls send a request with the SDK's client of each service.
var sdkCalls = map[string]func(context.Context, aws.Config){
	"ecs":                  func(ctx context.Context, c aws.Config) { _, _ = ecs.NewFromConfig(c).ListClusters(ctx, nil) },
	"elasticloadbalancing": func(ctx context.Context, c aws.Config) { _, _ = elb.NewFromConfig(c).DescribeTargetGroups(ctx, nil) },
	"monitoring":           func(ctx context.Context, c aws.Config) { _, _ = cloudwatch.NewFromConfig(c).DescribeAlarms(ctx, nil) },
	"secretsmanager":       func(ctx context.Context, c aws.Config) { _, _ = secretsmanager.NewFromConfig(c).ListSecrets(ctx, nil) },
}

func compareHosts(t *testing.T, region string) {
	t.Helper()
	loaded := in(t, region)
	for service, callSDK := range sdkCalls {
		cfg, m := inMemory(loaded, success)
		err := listClusters(t.Context(), open(t, cfg, service))
		callSDK(t.Context(), cfg)
		if err != nil || len(m.hosts) != 2 || m.hosts[0] != m.hosts[1] {
			t.Errorf("%s in %s: Service and the SDK call %q with the error %v, want one host twice", service, region, m.hosts, err)
		}
	}
}

func TestEndpoint_PartitionsMatchSDK(t *testing.T) {
	for bits := range 4 {
		t.Setenv("AWS_USE_FIPS_ENDPOINT", strconv.FormatBool(bits&1 != 0))
		t.Setenv("AWS_USE_DUALSTACK_ENDPOINT", strconv.FormatBool(bits&2 != 0))
		for region := range ssmHosts {
			compareHosts(t, region)
		}
	}
}

func TestEndpoint_SettingsMatchSDK(t *testing.T) {
	services := "[services own]\n"
	var variables []string
	for i, id := range []string{"ecs", "elastic_load_balancing_v2", "cloudwatch", "secrets_manager"} {
		services += fmt.Sprintf("%s =\n  endpoint_url = https://profile-%d.test\n", id, i)
		variables = append(variables, fmt.Sprintf("AWS_ENDPOINT_URL_%s=https://variable-%d.test", strings.ToUpper(id), i))
	}
	settings := []struct {
		profile   string
		variables []string
	}{
		{profile: "endpoint_url = https://profile.test\n"},
		{profile: "services = own\n"},
		{profile: "ignore_configured_endpoint_urls = true\n"},
		{variables: []string{"AWS_ENDPOINT_URL=https://variable.test"}},
		{variables: variables},
		{variables: []string{"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true"}},
	}
	file := filepath.Join(t.TempDir(), "config")
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_PROFILE", "")

	for bits := range 1 << len(settings) {
		t.Run(fmt.Sprintf("%06b", bits), func(t *testing.T) {
			profile := "[default]\n"
			for i, setting := range settings {
				if bits&(1<<i) == 0 {
					continue
				}
				profile += setting.profile
				for _, variable := range setting.variables {
					name, value, _ := strings.Cut(variable, "=")
					t.Setenv(name, value)
				}
			}
			if err := os.WriteFile(file, []byte(profile+services), 0o600); err != nil {
				t.Fatal(err)
			}
			compareHosts(t, "eu-west-1")
		})
	}
}

// Unlike the SDK's clients, releases accept an endpoint together with FIPS, and with the line break of an env file.
func TestEndpoint_ReleasedVariables(t *testing.T) {
	t.Setenv("AWS_USE_FIPS_ENDPOINT", "true")
	t.Setenv("AWS_ENDPOINT_URL", "https://all.test\r")
	for service, suffix := range map[string]string{
		"acm-pca": "_ACM_PCA", "application-autoscaling": "_APPLICATION_AUTO_SCALING", "codedeploy": "_CODEDEPLOY", "ec2": "_EC2",
		"kms": "_KMS", "servicediscovery": "_SERVICEDISCOVERY", "ssm": "_SSM",
	} {
		for value, want := range map[string]string{"https://own.test\r": "https://own.test", "\r": "https://all.test"} {
			t.Setenv("AWS_ENDPOINT_URL"+suffix, value)
			if got := open(t, in(t, "us-east-1"), service).Endpoint(); got != want {
				t.Errorf("Endpoint() of %s with %q = %q, want %q", service, value, got, want)
			}
		}
	}
}

func TestRetries_MatchSDK(t *testing.T) {
	configs := map[string]aws.Config{
		"default":     in(t, "eu-west-1"),
		"own retryer": {Region: "eu-west-1", Retryer: func() aws.Retryer { return aws.NopRetryer{} }},
	}
	for _, attempts := range []string{"1", "5"} {
		t.Setenv("AWS_MAX_ATTEMPTS", attempts)
		configs[attempts+" attempts"] = in(t, "eu-west-1")
	}
	synctest.Test(t, func(t *testing.T) {
		for name, loaded := range configs {
			for _, o := range []outcome{
				success, throttling, outage, {status: 429}, {status: 501}, {status: 503}, {status: 400, code: "RequestTimeout"},
				{status: 400, code: "AccessDeniedException"}, {err: io.EOF}, {err: &net.DNSError{IsNotFound: true}},
				{err: context.DeadlineExceeded},
			} {
				cfg, got := inMemory(loaded, o)
				_ = listClusters(t.Context(), open(t, cfg, "ecs"))
				cfg, want := inMemory(loaded, o)
				sdkCalls["ecs"](t.Context(), cfg)
				if len(got.hosts) != len(want.hosts) {
					t.Errorf("%s, %+v: %d attempts, want the SDK's %d", name, o, len(got.hosts), len(want.hosts))
				}
			}
		}
	})
}

func TestRetries_Mode(t *testing.T) {
	for _, mode := range []string{"standard", "adaptive"} {
		t.Setenv("AWS_RETRY_MODE", mode)
		cfg := in(t, "eu-west-1")
		got := fmt.Sprintf("%T", open(t, cfg, "ecs").retryer)
		if want := fmt.Sprintf("%T", ecs.NewFromConfig(cfg).Options().Retryer); got != want {
			t.Errorf("the retryer of the mode %s is %s, want %s", mode, got, want)
		}
	}
}

func TestRetries_Duration(t *testing.T) {
	const calls = 60 // enough to empty the SDK's retry quota
	round := aws.Config{Region: "eu-west-1"}
	command := OutlastThrottling(round, nil)
	single := OutlastThrottling(aws.Config{Region: "eu-west-1", RetryMaxAttempts: 1}, nil)
	for name, tc := range map[string]struct {
		cfg                    aws.Config
		outcomes               []outcome
		attempts               int
		minSeconds, maxSeconds float64
	}{
		"a throttled round":       {cfg: round, outcomes: []outcome{throttling}, attempts: 3, minSeconds: 0.3, maxSeconds: 0.6},
		"a throttled command":     {cfg: command, outcomes: []outcome{throttling}, attempts: 40, minSeconds: 85, maxSeconds: 180},
		"a command in an outage":  {cfg: command, outcomes: []outcome{outage}, attempts: 3, maxSeconds: 0.6},
		"one attempt, throttled":  {cfg: single, outcomes: []outcome{throttling, success}, attempts: 2, maxSeconds: 0.2},
		"one attempt, an outage":  {cfg: single, outcomes: []outcome{outage}, attempts: 1},
		"a fault after throttles": {cfg: command, outcomes: []outcome{throttling, throttling, outage, success}, attempts: 4, maxSeconds: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg, m := inMemory(tc.cfg, tc.outcomes...)
			s := open(t, cfg, "ecs")
			for range calls {
				m.hosts = nil
				start := time.Now()
				err := listClusters(t.Context(), s)
				seconds := time.Since(start).Seconds()
				if len(m.hosts) != tc.attempts || seconds < tc.minSeconds || seconds > tc.maxSeconds {
					t.Fatalf("%s: %d attempts in %v s (%v), want %d in %v to %v s",
						name, len(m.hosts), seconds, err, tc.attempts, tc.minSeconds, tc.maxSeconds)
				}
			}
		})
	}
}

func TestRetries_DeadlineKeepsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notes := 0
		cfg, _ := inMemory(OutlastThrottling(aws.Config{Region: "eu-west-1"}, func() { notes++ }), throttling)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		err := listClusters(ctx, open(t, cfg, "ecs"))
		if errs.KindOf(err) != errs.Throttled || time.Since(start) != time.Minute || notes != 1 {
			t.Errorf("ListClusters() = %v after %v and %d notes, want throttling after 1m and one note", err, time.Since(start), notes)
		}
	})
}
