package ecsserver

import (
	"cmp"
	"encoding/json"
	"testing"
)

func TestDefaultToKMS(t *testing.T) {
	kms := func(settings string) string {
		return `{"connect":{"ca_config":{` + settings + `},"ca_provider":"aws-kms"}}`
	}
	for overlay, want := range map[string]string{ // "" is unchanged
		`null`:                                  kms(`"key_id":"k"`),
		`{"connect":{"ca_provider":"aws-kms"}}`: kms(`"key_id":"k"`),
		`{"connect":[{"ca_config":{"cluster_id":"c"}}]}`:       kms(`"cluster_id":"c","key_id":"k"`),
		`{"connect":{"ca_config":{"KeyID":"own"}}}`:            kms(`"KeyID":"own"`),
		`{"connect":{"ca_provider":"consul"}}`:                 "",
		`{"connect":{"ca_config":{"private_key_type":"rsa"}}}`: "",
		`{"connect":"invalid"}`:                                "",
	} {
		var c PlaneConfig
		if err := json.Unmarshal([]byte(overlay), &c.Overlay); err != nil {
			t.Fatal(err)
		}
		c.defaultToKMS("k")
		if got, _ := json.Marshal(c.Overlay); string(got) != cmp.Or(want, overlay) {
			t.Errorf("defaultToKMS(%s) = %s, want %s", overlay, got, cmp.Or(want, overlay))
		}
	}
}
