package localapi

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// The report has the form of the public reference.
func TestCertificateReport(t *testing.T) {
	now := time.Date(2026, 1, 30, 7, 0, 0, 0, time.UTC)
	in := func(days float64) time.Time { return now.Add(time.Duration(days * 24 * float64(time.Hour))) }
	all := []Certificate{
		{ID: "ca-root-primary", Name: "Root CA", Type: CACertificate, Subtype: "root", NotAfter: in(3650)},
		{ID: "https", Name: "of HTTPS", Type: AgentCertificate, Subtype: "https", Path: "cert.pem", NotAfter: in(30)},
		{ID: "internal_rpc", Name: "between agents", Type: AgentCertificate, Subtype: "internal_rpc", NotAfter: in(-1)},
		{ID: "web", Name: "web", Type: LeafCertificate, Subtype: "service", NotAfter: in(2), Automatic: true,
			Failure: &RenewalFailure{Reason: "rate_limited", Count: 3, Last: now, Throttled: 2}},
	}
	limits := CertificateThresholds{Critical: 7, Warning: 30}
	got, err := json.MarshalIndent(newCertificateReport(all, limits, "n1", now), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join("testdata", "certificates.json")
	if *update {
		if err := os.WriteFile(file, append(got, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || string(want) != string(got)+"\n" {
		t.Errorf("%v: got\n%s", err, got)
	}
	for i, want := range []bool{false, true, true, false} {
		if got := limits.NeedsWarning(all[i], now); got != want {
			t.Errorf("%s needs a warning: %v", all[i].ID, got)
		}
	}
}
