package awslocal

import (
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"net/http"
	"strings"
	"time"
)

const (
	templatePrefix = "arn:aws:acm-pca:::template/"
	rootTemplate   = templatePrefix + "RootCACertificate/V1"
	shortLived     = "SHORT_LIVED_CERTIFICATE"

	issueTime       = 100 * time.Millisecond // until GetCertificate succeeds
	idempotencyTime = 5 * time.Minute
)

type issuedCertificate struct {
	certificateResult
	token     string // for idempotency
	requested time.Time
}

var subordinatePattern = newPattern(`^` + templatePrefix + `SubordinateCACertificate_PathLen([0-3])/V1$`)

// certificateTemplate returns the extensions that a template sets; nil for an unsupported one.
func certificateTemplate(arn string) *x509.Certificate {
	cert := &x509.Certificate{BasicConstraintsValid: true, MaxPathLen: -1, KeyUsage: x509.KeyUsageDigitalSignature}
	switch match := subordinatePattern().FindStringSubmatch(arn); {
	case arn == "" || arn == templatePrefix+"EndEntityCertificate/V1":
		cert.KeyUsage |= x509.KeyUsageKeyEncipherment
		cert.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
		return cert
	case match != nil:
		cert.MaxPathLen, cert.MaxPathLenZero = int(match[1][0]-'0'), match[1] == "0"
	case arn != rootTemplate:
		return nil
	}
	cert.IsCA, cert.KeyUsage = true, cert.KeyUsage|x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	return cert
}

type validity struct {
	Type  string
	Value int
}

func (v validity) end(now time.Time) (time.Time, *apiError) {
	end := map[string]time.Time{
		"ABSOLUTE": time.Unix(int64(v.Value), 0),
		"DAYS":     now.AddDate(0, 0, v.Value), "MONTHS": now.AddDate(0, v.Value, 0), "YEARS": now.AddDate(v.Value, 0, 0),
	}[v.Type]
	if !end.After(now) {
		return end, validationError("Validity must end in the future; the local AWS supports ABSOLUTE, DAYS, MONTHS and YEARS")
	}
	return end, nil
}

type issueInput struct {
	caInput
	CSR                                             []byte
	SigningAlgorithm, TemplateARN, IdempotencyToken string
	Validity                                        validity
}

func (ca *privateCA) issue(in issueInput, now time.Time) (any, *apiError) {
	for arn, issued := range ca.issued {
		if in.IdempotencyToken != "" && issued.token == in.IdempotencyToken && now.Sub(issued.requested) < idempotencyTime {
			return map[string]string{"CertificateArn": arn}, nil
		}
	}
	cert, invalid := ca.requestedCertificate(in, now)
	if invalid != nil {
		return nil, invalid
	}
	issued, parent := &issuedCertificate{token: in.IdempotencyToken, requested: now}, cert
	if in.TemplateARN != rootTemplate || ca.Type != "ROOT" {
		if err := ca.checkLimits(cert, now); err != nil {
			return nil, err
		}
		parent, issued.CertificateChain = ca.cert, strings.TrimSpace(encodePEM("CERTIFICATE", ca.cert.Raw)+"\n"+ca.chain)
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, parent, cert.PublicKey, ca.key)
	if err != nil {
		return nil, validationError("%s", err)
	}
	arn := ca.Arn + "/certificate/" + sha256Hex(der)[:32]
	issued.Certificate, ca.issued[arn] = encodePEM("CERTIFICATE", der), issued
	return map[string]string{"CertificateArn": arn}, nil
}

// requestedCertificate returns the template with the subject, names and key of the CSR.
func (ca *privateCA) requestedCertificate(in issueInput, now time.Time) (*x509.Certificate, *apiError) {
	csr, err := x509.ParseCertificateRequest(decodePEM(in.CSR))
	if err != nil || csr.CheckSignature() != nil || len(csr.Subject.Names)+len(csr.URIs)+len(csr.DNSNames) == 0 {
		return nil, newError(http.StatusBadRequest, "MalformedCSRException", "Csr must be a signed request in PEM with a subject or a SAN.")
	}
	cert := certificateTemplate(in.TemplateARN)
	if cert == nil {
		return nil, validationError("The local AWS does not support the template %q", in.TemplateARN)
	}
	if len(in.IdempotencyToken) > 36 {
		return nil, validationError("IdempotencyToken must have at most 36 characters")
	}
	algorithm, algorithmErr := ca.Configuration.signatureAlgorithm(in.SigningAlgorithm)
	end, validityErr := in.Validity.end(now)
	cert.SignatureAlgorithm, cert.NotBefore, cert.NotAfter = algorithm, now.Add(-time.Hour), end
	cert.RawSubject, cert.PublicKey = csr.RawSubject, csr.PublicKey
	cert.URIs, cert.DNSNames, cert.IPAddresses = csr.URIs, csr.DNSNames, csr.IPAddresses
	return cert, cmp.Or(algorithmErr, validityErr)
}

// checkLimits returns an error if the CA's state, certificate or mode does not allow a certificate.
func (ca *privateCA) checkLimits(cert *x509.Certificate, now time.Time) *apiError {
	switch {
	case ca.Status != "ACTIVE":
		return ca.invalidState()
	case cert.NotAfter.After(ca.cert.NotAfter):
		return validationError("The requested validity exceeds that of the certificate authority.")
	case cert.IsCA && ca.cert.MaxPathLen >= 0 && (cert.MaxPathLen < 0 || cert.MaxPathLen >= ca.cert.MaxPathLen):
		return validationError("The path length of the template exceeds that of the certificate authority.")
	case ca.UsageMode == shortLived && (cert.IsCA || cert.NotAfter.After(now.AddDate(0, 0, 7))):
		return validationError("A CA in this usage mode issues only end-entity certificates of at most 7 days.")
	}
	return nil
}

type getCertificateInput struct {
	caInput
	CertificateARN string
}

func (ca *privateCA) getCertificate(in getCertificateInput, now time.Time) (any, *apiError) {
	issued := ca.issued[in.CertificateARN]
	if issued == nil {
		return nil, newError(http.StatusBadRequest, "ResourceNotFoundException", "Could not find certificate %s.", in.CertificateARN)
	}
	if now.Sub(issued.requested) < issueTime {
		return nil, newError(http.StatusBadRequest, "RequestInProgressException", "The request is still in progress. Try again later.")
	}
	return issued.certificateResult, nil
}
