package caprovider

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/model/ca"
)

var _ ca.Maintainer = (*vault)(nil)

// Root implements ca.External. Like Consul it mounts RootPKIPath and generates a root there, if there is none.
func (v *vault) Root(ctx context.Context, spec ca.RootSpec) (root *x509.Certificate, _ map[string]string, err error) {
	if v.intermediatePath+v.intermediateNamespace != "" {
		v.warn("IntermediatePKIPath and IntermediatePKINamespace have no effect: each server keeps its intermediate in memory")
	}
	err = v.withToken(ctx, func(c vaultClient) error {
		output, err := c.send(ctx, http.MethodGet, v.rootPath+"/cert/ca", nil)
		// Reading the certificate needs no permission, so 403 also means that nothing is mounted.
		unmounted := hasStatus(err, http.StatusNotFound, "no handler for route") || hasStatus(err, http.StatusForbidden, "permission denied")
		if unmounted || hasStatus(err, http.StatusBadRequest, "no default issuer") {
			if output, err = v.createRoot(ctx, c, spec, unmounted); err != nil {
				err = fmt.Errorf("found no CA at RootPKIPath %q, and cannot create one: %w", v.rootPath, err)
			}
		} else if hasStatus(err, http.StatusNotFound, "") {
			err = fmt.Errorf("found no PKI secrets engine at RootPKIPath %q: %w", v.rootPath, err)
		}
		if err == nil {
			root, err = v.acceptRoot("RootPKIPath "+v.rootPath, output.Data.Certificate, spec.Settings.Config)
		}
		return err
	})
	if err == nil {
		err = v.checkToken(ctx)
	}
	return root, nil, err
}

func (v *vault) createRoot(ctx context.Context, c vaultClient, spec ca.RootSpec, mount bool) (vaultResponse, error) {
	s := spec.Settings
	if mount {
		input := object{"type": "pki", "description": "root CA of the service mesh", "config": object{"max_lease_ttl": seconds(s.RootCertTTL)}}
		if output, err := c.write(ctx, "sys/mounts/"+v.rootPath, input); err != nil {
			return output, err
		}
	}
	v.warn("RootPKIPath %q had no CA, so a new root was generated there", v.rootPath)
	return c.write(ctx, v.rootPath+"/root/generate/internal", object{
		"common_name": fmt.Sprintf("pri-%x.vault.ca.%.8s.consul", spec.Now.UnixMilli(), spec.TrustDomain), "exclude_cn_from_sans": true,
		"uri_sans": "spiffe://" + spec.TrustDomain, "key_type": s.PrivateKeyType, "key_bits": s.PrivateKeyBits, "ttl": seconds(s.RootCertTTL),
	})
}

func seconds(d time.Duration) string { return fmt.Sprintf("%ds", max(1, d/time.Second)) } // 0 would be Vault's default

// SignIntermediate implements ca.External.
func (v *vault) SignIntermediate(ctx context.Context, req ca.IntermediateRequest) (string, error) {
	t := req.Template
	var output vaultResponse
	err := v.withToken(ctx, func(c vaultClient) (err error) {
		// Vault counts from its own time, and both ends have to stay within the root's validity.
		const margin = time.Minute
		input := object{
			"csr": req.CSR, "common_name": t.Subject.CommonName, "exclude_cn_from_sans": true, "uri_sans": t.URIs[0].String(),
			"max_path_length": 0, "ttl": seconds(min(time.Until(t.NotAfter), time.Until(req.Root.NotAfter)-margin)),
			"not_before_duration": seconds(max(margin/2, min(time.Since(t.NotBefore), time.Since(req.Root.NotBefore)-margin))),
		}
		if output, err = c.write(ctx, v.signPath(), input); hasStatus(err, http.StatusBadRequest, "") {
			err = cmp.Or(v.checkIssuer(ctx, c, req.Root), err)
		}
		// The CA was created seconds ago, and Vault backdates by at least one.
		if hasStatus(err, http.StatusBadRequest, "signer's notBefore") && backoff.For(ctx, time.Second) {
			input["not_before_duration"] = seconds(time.Second)
			output, err = c.write(ctx, v.signPath(), input)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	cert, err := parseCertificate("Vault", output.Data.Certificate)
	if err != nil {
		return "", err
	}
	if cert.CheckSignatureFrom(req.Root) != nil || !bytes.Equal(cert.RawIssuer, req.Root.RawSubject) {
		return "", v.errOtherIssuer()
	}
	return output.Data.Certificate, nil
}

func (v *vault) signPath() string { return v.rootPath + "/root/sign-intermediate" }

// Check implements ca.External.
func (v *vault) Check(ctx context.Context, root *ca.Root) error {
	trusted, err := root.Certificate()
	if err != nil {
		return err
	}
	return v.withToken(ctx, func(c vaultClient) error {
		if err := v.checkIssuer(ctx, c, trusted); err != nil {
			return err
		}
		return v.checkPermission(ctx, c)
	})
}

// checkPermission returns an error unless the token may sign intermediates.
func (v *vault) checkPermission(ctx context.Context, c vaultClient) error {
	output, err := c.write(ctx, "sys/capabilities-self", object{"paths": []string{v.signPath()}})
	if granted := output.Data.Capabilities; err == nil && (slices.Contains(granted, "update") || slices.Contains(granted, "root")) {
		return nil
	}
	// Not every token may read its capabilities. A request without a CSR signs nothing, and Vault checks the policy first.
	if _, err = c.write(ctx, v.signPath(), object{}); hasStatus(err, http.StatusBadRequest, "") {
		return nil
	}
	return err
}

func (v *vault) checkIssuer(ctx context.Context, c vaultClient, trusted *x509.Certificate) error {
	output, err := c.send(ctx, http.MethodGet, v.rootPath+"/cert/ca", nil)
	if err != nil {
		return err
	}
	current, err := parseCertificate("Vault", output.Data.Certificate)
	if err != nil {
		return err
	}
	if !bytes.Equal(current.RawSubjectPublicKeyInfo, trusted.RawSubjectPublicKeyInfo) || !bytes.Equal(current.RawSubject, trusted.RawSubject) {
		return v.errOtherIssuer()
	}
	return nil
}

func (v *vault) errOtherIssuer() error {
	return invalid("the default issuer of %s in Vault is no longer the mesh's root: "+
		"restore it, or rotate to the new one with consul connect ca set-config", v.rootPath)
}
