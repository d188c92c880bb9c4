package envoyconfig

import "testing"

func TestHeaderValue(t *testing.T) {
	for text, want := range map[string]string{
		"50% off": "50%% off", "100%": "100%%", "100%%": "100%%", "%": "%%", "%%%": "%%%%", "a": "a",
		"%DOWNSTREAM_REMOTE_ADDRESS%":                       "%DOWNSTREAM_REMOTE_ADDRESS%",
		"from %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%, 5%": "from %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%, 5%%",
		"%START_TIME%%REQ(:path)%":                          "%START_TIME%%REQ(:path)%",
		"%START_TIME(%s.%3f)%":                              "%START_TIME(%s.%3f)%",
		"%REQ()%":                                           "%%REQ()%%",
		"%PROTOCOL":                                         "%%PROTOCOL",
		"%%PROTOCOL%%":                                      "%%PROTOCOL%%",
		"%ENVIRONMENT(CONSUL_HTTP_TOKEN)%":                  "%%ENVIRONMENT(CONSUL_HTTP_TOKEN)%%",
		"%SURE%":                                            "%%SURE%%",
	} {
		if got := HeaderValue(text); got != want {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}
