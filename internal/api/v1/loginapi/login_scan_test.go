package loginapi

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// plainLogin has the fields of a LoginRequest without its ScanJSON.
type plainLogin LoginRequest

// TestLoginRequest_ScanJSON compares ScanJSON with the usual decoder, for valid bodies and after a change.
func TestLoginRequest_ScanJSON(t *testing.T) {
	body, err := json.Marshal(LoginRequest{
		AuthMethod: "ecs", BearerToken: `{"iam_request_url":"aHR0cHM6Ly8="}`, Meta: map[string]string{"task": "a/1", "Node": "<b>"},
		IdempotencyKey: "k", Scope: tenancy.Scope{Namespace: "shop", Partition: "default"},
	})
	if err != nil {
		t.Fatal(err)
	}
	bodies := []string{string(body), `{"AuthMethod":"ecs","BearerToken":"a.b.c"}` + "\n", `{"BearerToken":"","Meta":{}}`}
	pieces := []string{
		"", `"`, " ", ",", ":", "{", "}", "null", "é", `\`, "\x00", "{}", "[]", `"Meta":{},`, `"Meta":null,`, `"AuthMethod":"b",`, `"authmethod":"b",`, `"Other":"b",`,
		`"task":"b",`, `"TASK":"b",`, `"Verified":"b",`, `"Source":"b",`, `"Namespace":"b",`,
	}
	for _, text := range bodies {
		if !new(LoginRequest).ScanJSON(text) {
			t.Errorf("needs encoding/json: %s", text)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.SampledFrom(bodies).Draw(t, "body")
		at := rapid.IntRange(0, len(text)).Draw(t, "at")
		if near := strings.IndexAny(text[at:], `"{}`); near >= 0 && rapid.Bool().Draw(t, "beside a quote") {
			at += near
		}
		removed := min(rapid.IntRange(0, 2).Draw(t, "removed"), len(text)-at)
		text = text[:at] + rapid.SampledFrom(pieces).Draw(t, "piece") + text[at+removed:]
		var got LoginRequest
		if !got.ScanJSON(text) {
			if !reflect.DeepEqual(got, LoginRequest{}) {
				t.Fatalf("changed to %+v by %s", got, text)
			}
			return
		}
		var want plainLogin
		if err := httpserver.DecodeJSON("body", []byte(text), &want); err != nil || !reflect.DeepEqual(got, LoginRequest(want)) {
			t.Fatalf("scanned %+v, decoded %+v, %v: %s", got, want, err, text)
		}
	})
}
