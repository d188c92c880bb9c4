package caprovider

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/ca"
)

// privateCA is an existing CA of AWS Private CA.
type privateCA struct {
	base
	arn string
}

var privateCAPattern = regexp.MustCompile(`^` + arnPrefix("acm-pca") + `certificate-authority/[\w-]+$`)

func parsePrivateCA(settings object) (*privateCA, error) {
	p := &privateCA{base: base{settings: settings}}
	var deleteOnExit bool
	switch err := decode("", settings, object{"ExistingARN": &p.arn, "DeleteOnExit": &deleteOnExit}); {
	case err != nil:
		return nil, err
	case deleteOnExit:
		return nil, invalid("DeleteOnExit must be false: the servers never delete a Private CA")
	case p.arn == "":
		return nil, invalid("ExistingARN is required: unlike Consul, the servers do not create a Private CA, which AWS bills monthly. " +
			"Create one, or use the provider aws-kms")
	case !privateCAPattern.MatchString(p.arn):
		return nil, invalid("ExistingARN must be arn:aws:acm-pca:REGION:ACCOUNT:certificate-authority/ID, not %q", p.arn)
	}
	return p, nil
}

// activeCA is a CA that can issue certificates.
type activeCA struct {
	awsResource
	algorithm, usageMode string
}

func (p *privateCA) open(ctx context.Context) (a activeCA, err error) {
	if a.awsResource, err = openAWS(ctx, "acm-pca", "ACMPrivateCA.", p.arn); err != nil {
		return a, err
	}
	var output struct {
		CertificateAuthority struct {
			Status, UsageMode                 string
			CertificateAuthorityConfiguration struct{ SigningAlgorithm string }
		}
	}
	err = a.call(ctx, "DescribeCertificateAuthority", object{"CertificateAuthorityArn": p.arn}, &output)
	found := output.CertificateAuthority
	if err == nil && found.Status != "ACTIVE" {
		err = invalid("%s has the status %q, and must be ACTIVE", p.arn, found.Status)
	}
	a.algorithm, a.usageMode = found.CertificateAuthorityConfiguration.SigningAlgorithm, found.UsageMode
	return a, err
}

// Root implements ca.External.
func (p *privateCA) Root(ctx context.Context, spec ca.RootSpec) (*x509.Certificate, map[string]string, error) {
	a, err := p.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	var output struct{ Certificate string }
	if err := a.call(ctx, "GetCertificateAuthorityCertificate", object{"CertificateAuthorityArn": p.arn}, &output); err != nil {
		return nil, nil, err
	}
	root, err := p.acceptRoot(p.arn, output.Certificate, spec.Settings.Config)
	return root, nil, err
}

// Check implements ca.External. It reads only the status: IssueCertificate has no dry run.
func (p *privateCA) Check(ctx context.Context, _ *ca.Root) error {
	_, err := p.open(ctx)
	return err
}

// SignIntermediate implements ca.External.
func (p *privateCA) SignIntermediate(ctx context.Context, req ca.IntermediateRequest) (string, error) {
	a, err := p.open(ctx)
	if err != nil {
		return "", err
	}
	// Without the permission to fetch certificates, each retry would buy one. A certificate that does not exist shows that for free.
	_, err = a.certificate(ctx, p.arn+"/certificate/"+strings.Repeat("0", 32))
	if err != nil && strings.Contains(err.Error(), "is not authorized to perform") { // the text of a denial by IAM, and of no other
		return "", err
	}
	var issued struct{ CertificateARN string }
	err = a.call(ctx, "IssueCertificate", object{
		"CertificateAuthorityArn": p.arn, "Csr": []byte(req.CSR), "SigningAlgorithm": a.algorithm, "IdempotencyToken": rand.Text(),
		"TemplateArn": "arn:" + strings.Split(p.arn, ":")[1] + ":acm-pca:::template/SubordinateCACertificate_PathLen0/V1",
		"Validity":    object{"Type": "ABSOLUTE", "Value": req.Template.NotAfter.Unix()},
	}, &issued)
	if err != nil {
		if errs.KindOf(err) == errs.Invalid && a.usageMode == "SHORT_LIVED_CERTIFICATE" {
			err = fmt.Errorf("%w (an intermediate needs a CA with the usage mode GENERAL_PURPOSE)", err)
		}
		return "", err
	}
	for pause := (backoff.Backoff{First: 200 * time.Millisecond, Last: 2 * time.Second}); ; {
		cert, err := a.certificate(ctx, issued.CertificateARN)
		if err == nil || errs.KindOf(err) == errs.Invalid || errorCode(err) == "RequestFailedException" || !pause.Wait(ctx) {
			return cert, err
		}
	}
}

func (a activeCA) certificate(ctx context.Context, arn string) (string, error) {
	var output struct{ Certificate string }
	err := a.call(ctx, "GetCertificate", object{"CertificateAuthorityArn": a.id, "CertificateArn": arn}, &output)
	return output.Certificate, err
}
