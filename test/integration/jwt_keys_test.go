//go:build ci || release

package integration

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

func TestDiagnosis_JWTKeysOutOfReach(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	s := &brokenService{meshAgent: startMesh(t), kind: "envoy", name: "api", source: "api"}
	s.http().write(`{"Kind":"jwt-provider","Name":"idp","Issuer":"idp",
		"JSONWebKeySet":{"Remote":{"URI":"http://` + onLoopback(s.app(http.StatusServiceUnavailable)) + `/keys"}}}`)
	s.write(`{"Kind":"service-intentions","Name":"SVC","JWT":{"Providers":[{"Name":"idp"}]},"Sources":[{"Name":"SRC","Action":"allow"}]}`)
	r, upstream := s.registration(1, s.app(http.StatusOK)), freePort(t)
	r.Service.Proxy.Upstreams = []api.Upstream{{DestinationName: "api", LocalBindPort: upstream}}
	s.run(r)
	part := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	token := part(`{"alg":"RS256"}`) + "." + part(`{"iss":"idp"}`) + "." + part("signature")
	const want = "cannot fetch the keys of the JWT provider"
	for began, tick := time.Now(), time.Tick(time.Second/3); !strings.Contains(s.overview(), want); <-tick {
		if status := httpStatus("http://" + onLoopback(upstream) + "/?access_token=" + token); time.Since(began) > 30*time.Second {
			t.Fatalf("requests get %d, and the overview lacks %q:\n%s", status, want, s.overview())
		}
	}
}
