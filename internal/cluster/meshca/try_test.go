package meshca

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/ca"
)

// provider is a ca.External that needs the token "secret".
type provider struct {
	key      *ecdsa.PrivateKey
	settings map[string]any
	change   func(*x509.Certificate) error
}

func (p provider) Root(_ context.Context, spec ca.RootSpec) (*x509.Certificate, map[string]string, error) {
	if p.settings["Token"] != "secret" {
		return nil, nil, errors.New("no token")
	}
	cert, err := spec.SelfSigned(p.key)
	return cert, nil, err
}

func (p provider) SignIntermediate(_ context.Context, req ca.IntermediateRequest) (string, error) {
	template := *req.Template
	if err := p.change(&template); err != nil {
		return "", err
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, req.Root, template.PublicKey, p.key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), err
}

func (p provider) PublicSettings() map[string]any {
	return map[string]any{"Address": p.settings["Address"]}
}
func (provider) Check(context.Context, *ca.Root) error { return nil }
func (provider) Warnings() []string                    { return nil }

func newSigners(t *testing.T, change func(*x509.Certificate) error) *Signers {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &Signers{
		Store: state.New(), Datacenter: "west",
		Log: slog.New(slog.DiscardHandler), Others: func() []autopilot.Member { return nil },
		Open: func(_ string, settings map[string]any) (ca.External, error) {
			return provider{key, settings, change}, nil
		},
	}
}

var withToken = map[string]any{"Address": "a", "Token": "secret"}

func try(t *testing.T, s *Signers, raw map[string]any, known ...ca.Root) (Tried, error) {
	settings, err := ca.ParseSettings(ca.VaultProvider, raw)
	if err != nil {
		t.Fatal(err)
	}
	settings.Written = raw
	return s.Try(t.Context(), ca.RootSpec{Settings: settings, Now: time.Now(), Known: known})
}

func TestTry_Secrets(t *testing.T) {
	s := newSigners(t, func(*x509.Certificate) error { return nil })
	first, err := try(t, s, withToken)
	if shown := fmt.Sprintf("%+v", first); err != nil || strings.Contains(shown, "secret") {
		t.Fatalf("Try() = %s, %v; want no token", shown, err)
	}
	if again, err := try(t, s, first.Config.Show(), first.Root); err != nil || again.Root.ID != first.Root.ID {
		t.Errorf("Try() with the shown settings = root %s, %v; want the same root", again.Root.ID, err)
	}
	if _, err := try(t, s, map[string]any{"Address": "b"}, first.Root); err == nil {
		t.Error("the stored token was used for another address")
	}
}

func TestTry_UnusableIntermediate(t *testing.T) {
	for want, change := range map[string]func(*x509.Certificate){
		"not a CA":      func(c *x509.Certificate) { c.IsCA, c.MaxPathLenZero = false, false },
		"last 24h":      func(c *x509.Certificate) { c.NotAfter = time.Now().Add(24 * time.Hour) },
		"key usage":     func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} },
		"not permitted": func(c *x509.Certificate) { c.PermittedURIDomains = []string{"example.com"} },
		"localhost":     func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"corp.example"} },
		"127.0.0.1": func(c *x509.Certificate) {
			c.PermittedIPRanges = []*net.IPNet{{IP: net.IP{10, 0, 0, 0}, Mask: net.CIDRMask(8, 32)}}
		},
		"server.west.peering": func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"localhost"} },
		"ingress.west.consul": func(c *x509.Certificate) { c.ExcludedDNSDomains = []string{"west.consul"} },
		"leading dot":         func(c *x509.Certificate) { c.PermittedURIDomains = []string{"consul"} },
	} {
		_, err := try(t, newSigners(t, func(c *x509.Certificate) error { change(c); return nil }), withToken)
		if errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("Try() = %v, want %q", err, want)
		}
	}
}

func TestTry_SufficientConstraints(t *testing.T) {
	tried, err := try(t, newSigners(t, func(c *x509.Certificate) error {
		c.PermittedDNSDomains, c.PermittedURIDomains = []string{"localhost", "consul"}, []string{".consul"}
		return nil
	}), withToken)
	if err != nil || len(tried.Warnings) != 1 {
		t.Errorf("Try() = %q, %v; want a warning about further names", tried.Warnings, err)
	}
}

// The provider fails just before the second renewal, and returns after the intermediate has expired.
func TestSigners_Outage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		s := newSigners(t, func(*x509.Certificate) error {
			if hours := time.Since(start).Hours(); hours > 47 && hours < 150 {
				return errors.New("away")
			}
			return nil
		})
		tried, err := try(t, s, withToken)
		csr, _, csrErr := ca.NewCSR()
		if err != nil || csrErr != nil {
			t.Fatal(err, csrErr)
		}
		tried.Root.Provider = ca.PCAProvider // has the fewest retries
		go s.keep(t.Context(), &tried.Root, &tried.Config)
		signer := ca.Signer{Root: &tried.Root, Issuer: issuer{s, &tried.Root}}
		for _, step := range []struct{ hour, life time.Duration }{{1, 72}, {72, 72}, {100, 44}, {143, 1}, {145, 0}, {151, 72}} {
			time.Sleep(time.Until(start.Add(step.hour * time.Hour)))
			leaf, err := signer.SignServer(t.Context(), csr, "server", time.Now())
			if got := max(0, time.Until(leaf.NotAfter)); got != step.life*time.Hour || (err != nil) != (step.life == 0) {
				t.Errorf("at hour %d a leaf lasts %s, %v; want %d h", step.hour, got, err, step.life)
			}
		}
	})
}
