package caprovider

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/testkit"
)

const (
	region = "eu-west-1"
	life   = 120 * time.Hour
)

// trial is a provider that has signed an intermediate, as before its settings are accepted.
type trial struct {
	provider     ca.External
	root         ca.Root
	intermediate *ca.Intermediate
	err          error
}

func try(t *testing.T, provider string, raw object) (r trial) {
	settings, err := ca.ParseSettings(provider, raw)
	if r.err = err; err == nil {
		r.provider, r.err = Open(provider, settings.External)
	}
	if r.err == nil {
		r.root, r.err = ca.NewExternalRoot(t.Context(), r.provider, ca.RootSpec{Settings: settings, Now: time.Now()})
	}
	if r.err != nil {
		return r
	}
	return r.renew(t)
}

func (r trial) renew(t *testing.T) trial {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r.intermediate, r.err = ca.NewIntermediate(ctx, r.provider, &r.root, life, time.Now())
	return r
}

func (r trial) check(t *testing.T) trial {
	r.err = r.provider.Check(t.Context(), &r.root)
	return r
}

// succeeds expects an intermediate, and a warning for each text.
func (r trial) succeeds(t *testing.T, warnings ...string) trial {
	t.Helper()
	if r.err != nil {
		t.Fatal(r.err)
	}
	if err := r.check(t).err; err != nil {
		t.Errorf("Check() = %v", err)
	}
	if got := r.provider.Warnings(); !slices.EqualFunc(got, warnings, strings.Contains) {
		t.Errorf("Warnings() = %q, want %q", got, warnings)
	}
	if left := time.Until(r.intermediate.NotAfter); left < life-time.Hour {
		t.Errorf("the intermediate lasts %s, want %s", left, life)
	}
	return r
}

func (r trial) fails(t *testing.T, kind errs.Kind, text string) {
	t.Helper()
	if r.err == nil || errs.KindOf(r.err) != kind || !strings.Contains(r.err.Error(), text) || strings.Contains(r.err.Error(), secret) {
		t.Errorf("error = %v (%v), want %q (%v) and no secret", r.err, errs.KindOf(r.err), text, kind)
	}
}

// startAWS starts a local AWS in which this process may perform actions.
func startAWS(t *testing.T, options awslocal.Options, actions ...string) *awslocal.Server {
	fixture := awslocal.Demo()
	fixture.Accounts[0].Users[0].Permissions[0].Action = actions
	aws, err := awslocal.New(fixture, options)
	if err == nil {
		err = aws.Start(t.Context(), "")
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"ENDPOINT_URL": aws.URL(), "ENDPOINT_URL_KMS": "", "ENDPOINT_URL_ACM_PCA": "", "REGION": region, "EC2_METADATA_DISABLED": "true",
		"ACCESS_KEY_ID": awslocal.DemoAccessKey, "SECRET_ACCESS_KEY": awslocal.DemoSecret, "SESSION_TOKEN": "", "PROFILE": "",
	} {
		t.Setenv("AWS_"+name, value)
	}
	return aws
}

type awsOutput struct {
	KeyMetadata                                                                 struct{ ARN, KeyID string }
	CertificateAuthorityARN, CertificateARN, CSR, Certificate, CertificateChain string
}

func callAWS(t *testing.T, action string, input object) (output awsOutput) {
	t.Helper()
	name, action, _ := strings.Cut(action, ":")
	r, err := openAWS(t.Context(), name, map[string]string{"kms": "TrentService.", "acm-pca": "ACMPrivateCA."}[name], "")
	if err == nil {
		testkit.Eventually(t, action, func() bool {
			err = r.call(t.Context(), action, input, &output)
			return errorCode(err) != "RequestInProgressException"
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return output
}

// The documented permissions suffice, each is needed and named, and a failed trial buys no certificate.
func TestAWS_Permissions(t *testing.T) {
	for provider, needed := range map[string][]string{
		ca.KMSProvider: {"kms:GetPublicKey", "kms:Sign"},
		ca.PCAProvider: {
			"acm-pca:DescribeCertificateAuthority", "acm-pca:GetCertificateAuthorityCertificate",
			"acm-pca:IssueCertificate", "acm-pca:GetCertificate",
		},
	} {
		for _, missing := range append(needed, "") {
			options := awslocal.Options{Observe: func(c awslocal.Call) {
				if missing != "" && c.Action == "IssueCertificate" && c.Code == "" {
					t.Errorf("a certificate was bought without %s", missing)
				}
			}}
			aws := startAWS(t, options, slices.DeleteFunc(slices.Clone(needed), func(action string) bool { return action == missing })...)
			settings := object{"key_id": aws.CreateSigningKey(awslocal.DemoAccount, "us-east-2")} // not the server's region
			if provider == ca.PCAProvider {
				settings = object{"existing_arn": aws.CreateRootCA(awslocal.DemoAccount, "us-east-2"), "delete_on_exit": false}
			}
			if result := try(t, provider, settings); missing == "" {
				result.succeeds(t)
			} else {
				result.fails(t, errs.Invalid, "needs the permission "+missing+" on arn:")
			}
		}
	}
}

func TestKMS_Keys(t *testing.T) {
	startAWS(t, awslocal.Options{}, "kms:*")
	create := func(spec, usage string) string {
		return callAWS(t, "kms:CreateKey", object{"KeySpec": spec, "KeyUsage": usage}).KeyMetadata.KeyID
	}
	for _, spec := range []string{"ECC_NIST_P384", "ECC_NIST_P521", "RSA_2048"} {
		try(t, ca.KMSProvider, object{"KeyID": create(spec, "SIGN_VERIFY")}).succeeds(t)
	}
	key, other := create("ECC_NIST_P256", "SIGN_VERIFY"), create("RSA_2048", "ENCRYPT_DECRYPT")
	try(t, ca.KMSProvider, object{"KeyID": other}).fails(t, errs.Invalid, "SIGN_VERIFY")
	try(t, ca.KMSProvider, object{"KeyID": key, "PrivateKeyType": "rsa", "RootCertTTL": "9000h"}).succeeds(t, "PrivateKeyType")
	try(t, ca.KMSProvider, object{"KeyID": "alias/mesh"}).fails(t, errs.Invalid, "does not exist")

	callAWS(t, "kms:CreateAlias", object{"AliasName": "alias/mesh", "TargetKeyId": key})
	result := try(t, ca.KMSProvider, object{"KeyID": "alias/mesh"}).succeeds(t)
	callAWS(t, "kms:UpdateAlias", object{"AliasName": "alias/mesh", "TargetKeyId": create("ECC_NIST_P256", "SIGN_VERIFY")})
	result.renew(t).succeeds(t)
	callAWS(t, "kms:DisableKey", object{"KeyId": key})
	result.renew(t).fails(t, errs.Invalid, "is disabled")
	result.check(t).fails(t, errs.Invalid, "is disabled")
}

func TestKMS_LostPermission(t *testing.T) {
	var denied atomic.Bool
	var signatures atomic.Int32
	aws := startAWS(t, awslocal.Options{
		Fault: func(_, action string) awslocal.Fault {
			if action == "Sign" && denied.Load() {
				return awslocal.Fault{Status: 400, Code: "AccessDeniedException"}
			}
			return awslocal.Fault{}
		},
		Observe: func(c awslocal.Call) {
			if c.Action == "Sign" && c.Code == "" {
				signatures.Add(1)
			}
		},
	}, "kms:*")
	result := try(t, ca.KMSProvider, object{"KeyID": aws.CreateSigningKey(awslocal.DemoAccount, region)}).succeeds(t)
	denied.Store(true)
	result.check(t).fails(t, errs.Invalid, "needs the permission kms:Sign")
	if got := signatures.Load(); got != 2 {
		t.Errorf("KMS made %d signatures, want only the root and the intermediate", got)
	}
}

func TestPrivateCA_Subordinates(t *testing.T) {
	const arn = "CertificateAuthorityArn"
	root := startAWS(t, awslocal.Options{}, "acm-pca:*").CreateRootCA(awslocal.DemoAccount, region)
	for _, tc := range []struct{ pathLength, mode, failure string }{
		{"1", "GENERAL_PURPOSE", ""}, {"0", "GENERAL_PURPOSE", "path length 0"}, {"1", "SHORT_LIVED_CERTIFICATE", "GENERAL_PURPOSE"},
	} {
		sub := callAWS(t, "acm-pca:CreateCertificateAuthority", object{
			"CertificateAuthorityType": "SUBORDINATE", "UsageMode": tc.mode, "CertificateAuthorityConfiguration": json.RawMessage(
				`{"KeyAlgorithm": "EC_secp384r1", "SigningAlgorithm": "SHA384WITHECDSA", "Subject": {"CommonName": "Mesh"}}`),
		}).CertificateAuthorityARN
		try(t, ca.PCAProvider, object{"ExistingARN": sub}).fails(t, errs.Invalid, "PENDING_CERTIFICATE")
		issued := callAWS(t, "acm-pca:IssueCertificate", object{
			arn: root, "Csr": []byte(callAWS(t, "acm-pca:GetCertificateAuthorityCsr", object{arn: sub}).CSR),
			"SigningAlgorithm": "SHA256WITHRSA", "Validity": object{"Type": "YEARS", "Value": 1},
			"TemplateArn": "arn:aws:acm-pca:::template/SubordinateCACertificate_PathLen" + tc.pathLength + "/V1",
		})
		issued = callAWS(t, "acm-pca:GetCertificate", object{arn: root, "CertificateArn": issued.CertificateARN})
		callAWS(t, "acm-pca:ImportCertificateAuthorityCertificate", object{
			arn: sub, "Certificate": []byte(issued.Certificate), "CertificateChain": []byte(issued.CertificateChain),
		})
		result := try(t, ca.PCAProvider, object{"ExistingARN": sub})
		if tc.failure != "" {
			result.fails(t, errs.Invalid, tc.failure)
			continue
		}
		if got := strings.TrimSpace(result.succeeds(t).root.RootCert); got != issued.Certificate {
			t.Errorf("the mesh trusts %s, want only the subordinate", got)
		}
		callAWS(t, "acm-pca:UpdateCertificateAuthority", object{arn: sub, "Status": "DISABLED"})
		result.check(t).fails(t, errs.Invalid, "DISABLED")
	}
}

func TestPrivateCA_ThrottledAfterIssuing(t *testing.T) {
	var issued, throttled atomic.Int32
	aws := startAWS(t, awslocal.Options{Fault: func(_, action string) awslocal.Fault {
		if action == "IssueCertificate" {
			issued.Add(1)
		} else if issued.Load() > 0 && throttled.Add(1) <= 4 {
			return awslocal.Fault{Status: 400, Code: "Throttling"}
		}
		return awslocal.Fault{}
	}}, "acm-pca:*")
	if try(t, ca.PCAProvider, object{"ExistingARN": aws.CreateRootCA(awslocal.DemoAccount, region)}).succeeds(t); issued.Load() != 1 {
		t.Errorf("%d certificates were bought, want 1", issued.Load())
	}
}
