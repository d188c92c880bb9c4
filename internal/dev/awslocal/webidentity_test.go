package awslocal

import (
	"encoding/json"
	"maps"
	"net/http"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"
	"github.com/go-jose/go-jose/v4"

	"github.com/lictor/lictor/test/support/tier"
)

// issuingClient is an official AWS client that enables federation for an account and requests a token.
type issuingClient struct {
	name   string
	enable func(t *testing.T) (issuer string, err error)
	token  func(t *testing.T, algorithm string) (string, error)
}

func issuingClients() []issuingClient {
	all := []issuingClient{{"sdk", enableBySDK, func(t *testing.T, algorithm string) (string, error) {
		return askSDK(t, &sts.GetWebIdentityTokenInput{Audience: []string{"lictor:test"}, SigningAlgorithm: &algorithm})
	}}}
	if !tier.CI.Enabled() || exec.Command("aws", "sts", "get-web-identity-token", "--generate-cli-skeleton").Run() != nil {
		return all // not installed, or a version without this command, or a short test run
	}
	return append(all, issuingClient{"aws command line", func(t *testing.T) (string, error) {
		var out struct{ IssuerIdentifier string }
		err := runAWS(t, &out, "iam", "enable-outbound-web-identity-federation")
		return out.IssuerIdentifier, err
	}, func(t *testing.T, algorithm string) (string, error) {
		var out struct{ WebIdentityToken string }
		err := runAWS(t, &out, "sts", "get-web-identity-token", "--audience", "lictor:test", "--signing-algorithm", algorithm)
		return out.WebIdentityToken, err
	}})
}

func enableBySDK(t *testing.T) (string, error) {
	out, err := iam.NewFromConfig(sdkConfig(t)).EnableOutboundWebIdentityFederation(t.Context(), &iam.EnableOutboundWebIdentityFederationInput{})
	if err != nil {
		return "", err
	}
	return aws.ToString(out.IssuerIdentifier), nil
}

func askSDK(t *testing.T, in *sts.GetWebIdentityTokenInput) (string, error) {
	out, err := sts.NewFromConfig(sdkConfig(t)).GetWebIdentityToken(t.Context(), in)
	if err != nil {
		return "", err
	}
	return aws.ToString(out.WebIdentityToken), nil
}

func TestGetWebIdentityToken_Issuer(t *testing.T) {
	tier.In(t, "unit", "release:local-aws")
	for _, c := range issuingClients() {
		t.Run(c.name, func(t *testing.T) {
			s := start(t, Demo(), Options{})
			setAWS(t, s, operatorEnv())
			issuer, err := c.enable(t)
			if err != nil {
				t.Fatal(err)
			}
			setAWS(t, s, map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": startTask(t, s, TaskSpec{Role: "web"}).CredentialsURI})
			for _, algorithm := range []string{"RS256", "ES384"} {
				token, err := c.token(t, algorithm)
				if err != nil {
					t.Fatal(err)
				}
				checkToken(t, issuer, algorithm, token)
			}
		})
	}
}

func TestGetWebIdentityToken_AccountSetting(t *testing.T) {
	s := start(t, Demo(), Options{})
	setAWS(t, s, operatorEnv())
	client := iam.NewFromConfig(sdkConfig(t))
	issuer := func() (string, error) {
		out, err := client.GetOutboundWebIdentityFederationInfo(t.Context(), &iam.GetOutboundWebIdentityFederationInfoInput{})
		if err != nil || !out.JwtVendingEnabled {
			return "", err
		}
		return aws.ToString(out.IssuerIdentifier), nil
	}
	disable := func() error {
		_, err := client.DisableOutboundWebIdentityFederation(t.Context(), &iam.DisableOutboundWebIdentityFederationInput{})
		return err
	}
	off := func() {
		t.Helper()
		_, err := issuer()
		expectRefusal(t, err, "FeatureDisabled")
		expectRefusal(t, disable(), "FeatureDisabled")
		_, err = askSDK(t, &sts.GetWebIdentityTokenInput{Audience: []string{"a"}, SigningAlgorithm: aws.String("RS256")})
		expectRefusal(t, err, "OutboundWebIdentityFederationDisabledException")
	}
	off()
	first, err := enableBySDK(t)
	if again, err2 := issuer(); err != nil || err2 != nil || first == "" || again != first {
		t.Errorf("issuer %q, %v, then %q, %v", first, err, again, err2)
	}
	_, err = enableBySDK(t)
	expectRefusal(t, err, "FeatureEnabled")
	if err := disable(); err != nil {
		t.Error(err)
	}
	off()
}

// checkToken verifies a token of the role web with the published keys of the issuer.
func checkToken(t *testing.T, issuer, algorithm, token string) {
	t.Helper()
	var about struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	var set jose.JSONWebKeySet
	if get(t, issuer+"/.well-known/openid-configuration", &about) != http.StatusOK || about.Issuer != issuer || get(t, about.Keys, &set) != http.StatusOK {
		t.Fatalf("the issuer says %+v", about)
	}
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(algorithm)})
	if err != nil {
		t.Fatal(err)
	}
	keys := set.Key(signed.Signatures[0].Header.KeyID)
	if len(keys) != 1 || !keys[0].IsPublic() {
		t.Fatalf("%d keys of its ID", len(keys))
	}
	content, err := signed.Verify(keys[0])
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(content, &got); err != nil {
		t.Fatal(err)
	}
	if life := got["exp"].(float64) - got["iat"].(float64); life != 300 || got["jti"] == "" {
		t.Errorf("it lives for %v s and is called %q", life, got["jti"])
	}
	for _, varying := range []string{"exp", "iat", "jti"} {
		delete(got, varying)
	}
	const role = "arn:aws:iam::123456789012:role/consul-ecs/web"
	if want := map[string]any{
		"iss": issuer, "sub": role, "aud": "lictor:test", "https://sts.amazonaws.com/": map[string]any{
			"aws_account": DemoAccount, "source_region": "us-west-2", "principal_id": role,
			"principal_tags": map[string]any{"consul.hashicorp.com.service-name": "web", "consul.hashicorp.com.namespace": "team-1"},
		},
	}; !reflect.DeepEqual(got, want) {
		t.Errorf("claims %v\nwant %v", got, want)
	}
}

func TestGetWebIdentityToken_Denied(t *testing.T) {
	s := start(t, Demo(), Options{})
	setAWS(t, s, operatorEnv())
	if _, err := enableBySDK(t); err != nil {
		t.Fatal(err)
	}
	session, err := sdkAssume(t, "arn:aws:iam::123456789012:role/consul-ecs/api", "short")
	if err != nil {
		t.Fatal(err)
	}
	mute := map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": startTask(t, s, TaskSpec{Role: "no-getrole"}).CredentialsURI}
	tags := func(n int, value string) (list []types.Tag) {
		for i := range n {
			list = append(list, types.Tag{Key: aws.String("key" + string(rune('a'+i))), Value: &value})
		}
		return list
	}
	good := sts.GetWebIdentityTokenInput{Audience: []string{"a"}, SigningAlgorithm: aws.String("ES384")}
	for _, tc := range []struct {
		name   string
		env    map[string]string
		change func(in *sts.GetWebIdentityTokenInput)
		code   string // "" expects a token
	}{
		{"a long session", session, func(*sts.GetWebIdentityTokenInput) {}, ""},
		{"a token valid longer than the session", session, func(in *sts.GetWebIdentityTokenInput) { in.DurationSeconds = aws.Int32(3600) }, "SessionDurationEscalationException"},
		{"a role without the permission", mute, func(*sts.GetWebIdentityTokenInput) {}, "AccessDenied"},
		{"tags without the permission", session, func(in *sts.GetWebIdentityTokenInput) { in.Tags = tags(1, "x") }, "AccessDenied"},
		{"no audience", session, func(in *sts.GetWebIdentityTokenInput) { in.Audience = []string{} }, "ValidationError"},
		{"eleven audiences", session, func(in *sts.GetWebIdentityTokenInput) { in.Audience = strings.Split("abcdefghijk", "") }, "ValidationError"},
		{"a long audience", session, func(in *sts.GetWebIdentityTokenInput) { in.Audience[0] = strings.Repeat("a", 1001) }, "ValidationError"},
		{"an algorithm with a shared secret", session, func(in *sts.GetWebIdentityTokenInput) { in.SigningAlgorithm = aws.String("HS256") }, "ValidationError"},
		{"a short life", session, func(in *sts.GetWebIdentityTokenInput) { in.DurationSeconds = aws.Int32(59) }, "ValidationError"},
		{"a long life", session, func(in *sts.GetWebIdentityTokenInput) { in.DurationSeconds = aws.Int32(3601) }, "ValidationError"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			setAWS(t, s, tc.env)
			in := good
			in.Audience = []string{"a"}
			tc.change(&in)
			_, err := askSDK(t, &in)
			if tc.code != "" {
				expectRefusal(t, err, tc.code)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}

func TestGetWebIdentityToken_RequestTags(t *testing.T) {
	f := Demo()
	f.Accounts[0].Roles[0].Permissions = []Permission{{Action: []string{"sts:*WebIdentityToken"}, Resource: []string{"*"}}}
	s := start(t, f, Options{})
	setAWS(t, s, operatorEnv())
	if _, err := enableBySDK(t); err != nil {
		t.Fatal(err)
	}
	setAWS(t, s, map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": startTask(t, s, TaskSpec{Role: "web"}).CredentialsURI})
	in := sts.GetWebIdentityTokenInput{
		Audience: []string{"a", "b"}, SigningAlgorithm: aws.String("RS256"), Tags: []types.Tag{{Key: aws.String("team"), Value: aws.String("x")}},
	}
	token, err := askSDK(t, &in)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.RS256})
	if err != nil {
		t.Fatal(err)
	}
	var got struct {
		Audience []string  `json:"aud"`
		AWS      awsClaims `json:"https://sts.amazonaws.com/"`
	}
	if err := json.Unmarshal(signed.UnsafePayloadWithoutVerification(), &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Audience) != 2 || !maps.Equal(got.AWS.RequestTags, map[string]string{"team": "x"}) || got.AWS.PrincipalTags["team"] != "" {
		t.Errorf("got %+v", got)
	}
	value := strings.Repeat("v", 250)
	for i := range 49 {
		in.Tags = append(in.Tags, types.Tag{Key: aws.String("k" + strings.Repeat("k", i)), Value: &value})
	}
	_, err = askSDK(t, &in)
	expectRefusal(t, err, "JWTPayloadSizeExceededException")
}

// Only regional endpoints issue tokens.
func TestWebIdentityToken_GlobalEndpoint(t *testing.T) {
	s := start(t, Demo(), Options{})
	body := "Action=GetWebIdentityToken&Version=2011-06-15&Audience.member.1=a&SigningAlgorithm=RS256"
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL(), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Host = globalSTS
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	creds := aws.Credentials{AccessKeyID: DemoAccessKey, SecretAccessKey: DemoSecret}
	if err := v4.NewSigner().SignHTTP(t.Context(), creds, r, sha256Hex([]byte(body)), "sts", "us-east-1", time.Now()); err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusBadRequest {
		t.Errorf("answered %s", resp.Status)
	}
}
