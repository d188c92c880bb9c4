package agent

import (
	"reflect"
	"testing"

	"github.com/lictor/lictor/internal/agent/config"
)

func TestKeepTrust(t *testing.T) {
	old := config.TLS{InternalRPC: config.TLSListener{CAFile: "ca.pem", CertFile: "old.pem", VerifyIncoming: true}}
	for _, tc := range []struct {
		name    string
		next    config.TLSListener
		changed bool
	}{
		{"another certificate", config.TLSListener{CAFile: "ca.pem", CertFile: "new.pem", VerifyIncoming: true}, false},
		{"another CA", config.TLSListener{CAFile: "other.pem", CertFile: "new.pem", VerifyIncoming: true}, true},
		{"no verification", config.TLSListener{CAFile: "ca.pem", CertFile: "new.pem"}, true},
	} {
		next := config.TLS{InternalRPC: tc.next}
		want := config.TLSListener{CAFile: "ca.pem", CertFile: "new.pem", VerifyIncoming: true}
		if changed := keepTrust(&next, old); changed != tc.changed || !reflect.DeepEqual(next.InternalRPC, want) {
			t.Errorf("%s: changed %v, %+v", tc.name, changed, next.InternalRPC)
		}
	}
}
