package setup

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/lib/command"
)

// fakeSecret is a secret or parameter in AWS.
type fakeSecret struct {
	value, kind string
	deleted     bool
}

// fakeStores is a fake of Secrets Manager and Parameter Store.
type fakeStores struct {
	kept   map[string]*fakeSecret
	denied string // name of a secret without write access
}

func (s *fakeStores) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct {
		SecretID                              string `json:"SecretId"`
		Name, SecretString, Value, Type, Tier string
		Overwrite                             bool
	}
	_ = json.NewDecoder(r.Body).Decode(&in)
	_, action, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	out, refusal := s.answer(action, in.SecretID+in.Name, in.SecretString+in.Value, in.Type, in.Tier, in.Overwrite)
	w.Header().Set("Content-Type", "application/x-amz-json-1.1")
	if refusal != "" {
		w.WriteHeader(http.StatusBadRequest)
		out = map[string]any{"__type": refusal, "message": action}
	}
	_ = json.NewEncoder(w).Encode(out)
}

func (s *fakeStores) answer(action, name, value, kind, tier string, overwrite bool) (out map[string]any, refusal string) {
	have := s.kept[name]
	out = map[string]any{}
	switch {
	case value != "" && name == s.denied:
		return nil, "AccessDeniedException"
	case action == "CreateSecret" && have == nil:
		s.kept[name] = &fakeSecret{value: value}
	case action == "CreateSecret" && have.deleted:
		return nil, "InvalidRequestException"
	case action == "CreateSecret":
		return nil, "ResourceExistsException"
	case action == "PutParameter":
		switch {
		case len(value) > 4096 && tier != "Advanced" && tier != "Intelligent-Tiering":
			return nil, "ValidationException"
		case have != nil && !overwrite:
			return nil, "ParameterAlreadyExists"
		case have != nil && kind != "" && kind != have.kind:
			return nil, "HierarchyTypeMismatchException"
		case have == nil:
			have = &fakeSecret{kind: kind}
			s.kept[name] = have
		}
		have.value = value
	case have == nil && strings.HasSuffix(action, "Parameter"):
		return nil, "ParameterNotFound"
	case have == nil:
		return nil, "ResourceNotFoundException"
	case action == "GetParameter":
		out["Parameter"] = map[string]any{"Name": name, "Value": have.value}
	case action == "DeleteParameter":
		delete(s.kept, name)
	case action == "DescribeSecret" && have.deleted:
		out["DeletedDate"] = 1.7e9
	case action == "DescribeSecret":
	case action == "RestoreSecret":
		have.deleted = false
	case have.deleted:
		return nil, "InvalidRequestException"
	case action == "DeleteSecret":
		have.deleted = true
	case action == "PutSecretValue":
		have.value = value
	case have.value == "":
		return nil, "ResourceNotFoundException"
	default:
		out["SecretString"] = have.value
	}
	return out, ""
}

// newStores returns a setup file with a gossip key and a CA of the given size, and its fake stores.
func newStores(t *testing.T, store string, bytesOfCA int) (*SetupFile, *fakeStores) {
	s := &fakeStores{kept: map[string]*fakeSecret{}}
	srv := httptest.NewServer(s)
	t.Cleanup(srv.Close)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": srv.URL, "AWS_ACCESS_KEY_ID": "AKIDEXAMPLE", "AWS_SECRET_ACCESS_KEY": "x", "AWS_PROFILE": "",
		"AWS_MAX_ATTEMPTS": "5", // the SDK closes a connection if the response arrives before the request was written completely
		"AWS_CONFIG_FILE":  os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	ca, key := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "gossip.key")
	certificate := strings.Repeat("c", bytesOfCA) + "\n-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----"
	for file, content := range map[string]string{ca: certificate, key: "MDEyMzQ1Njc4OWFiY2RlZg==\n"} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, err := parseSetup([]byte(`accounts = ["123456789012"] region = "eu-west-1" secrets { store = "` + store + `" ca_file = "` + ca + `" gossip_key_file = "` + key + `" }`))
	if err != nil {
		t.Fatal(err)
	}
	f.loadAWS = awscreds.Options{}.Loader(&command.Env{})
	return f, s
}

// changeSecrets applies a plan and returns the changes.
func changeSecrets(t *testing.T, f *SetupFile, destroy bool) (done []string, printed string, err error) {
	t.Helper()
	plan, err := f.planSecrets(t.Context(), destroy)
	if err != nil {
		return nil, "", err
	}
	for _, c := range plan {
		done = append(done, c.text)
	}
	var out bytes.Buffer
	err = apply(t.Context(), &command.Env{Out: &out}, plan)
	return done, out.String(), err
}

func TestSecrets_DeleteAndRestore(t *testing.T) {
	const ca, key = `secret "consul-ca-cert"`, `secret "consul-gossip-key"`
	for store, again := range map[string]string{secretsManager: "restore ", parameterStore: "create "} {
		f, s := newStores(t, store, 6000)
		for i, step := range []struct {
			destroy bool
			want    []string
		}{
			{false, []string{"create " + ca, "create " + key}}, {false, nil},
			{true, []string{"delete " + ca, "delete " + key}}, {true, nil},
			{false, []string{again + ca, again + key}}, {false, nil},
		} {
			if done, _, err := changeSecrets(t, f, step.destroy); err != nil || !slices.Equal(done, step.want) {
				t.Errorf("%s, step %d: %q, %v; want %q", store, i, done, err, step.want)
			}
		}
		if len(s.kept["consul-ca-cert"].value) < 6000 || s.kept["consul-gossip-key"].value != "MDEyMzQ1Njc4OWFiY2RlZg==" {
			t.Errorf("%s keeps %+v", store, s.kept)
		}
	}
}

// Terraform creates a secret before its value, and users create parameters of other types.
func TestSecrets_UpdateExisting(t *testing.T) {
	f, s := newStores(t, secretsManager, 10)
	s.kept["consul-ca-cert"] = &fakeSecret{}
	if done, _, err := changeSecrets(t, f, false); err != nil || s.kept["consul-ca-cert"].value == "" || done[0] != `update secret "consul-ca-cert"` {
		t.Errorf("%q, %v", done, err)
	}
	s.kept["consul-ca-cert"].value = ""
	if done, _, err := changeSecrets(t, f, true); err != nil || len(done) != 2 {
		t.Errorf("removes %q, %v", done, err)
	}
	f, s = newStores(t, parameterStore, 10)
	s.kept["consul-ca-cert"] = &fakeSecret{value: "old", kind: "String"}
	if _, _, err := changeSecrets(t, f, false); err != nil || s.kept["consul-ca-cert"].value == "old" {
		t.Errorf("%+v, %v", s.kept, err)
	}
}

func TestSecrets_TooLong(t *testing.T) {
	for store, most := range map[string]int{secretsManager: 65536, parameterStore: 8192} {
		f, s := newStores(t, store, most+1)
		if _, _, err := changeSecrets(t, f, false); err == nil || !strings.Contains(err.Error(), "ca.pem has ") || len(s.kept) > 0 {
			t.Errorf("%s: %v, keeps %d", store, err, len(s.kept))
		}
	}
}

func TestSetup_ContinuesAfterAnError(t *testing.T) {
	f, s := newStores(t, secretsManager, 10)
	s.denied = "consul-gossip-key"
	_, printed, err := changeSecrets(t, f, false)
	if err == nil || !strings.Contains(err.Error(),
		"applied 1 of 2 changes; run the command again to continue") || printed != "[1/2] create secret \"consul-ca-cert\"\n" {
		t.Errorf("%v after %q", err, printed)
	}
	s.denied = ""
	if done, _, err := changeSecrets(t, f, false); err != nil || !slices.Equal(done, []string{`create secret "consul-gossip-key"`}) {
		t.Errorf("then %q, %v", done, err)
	}
}

func TestSecrets_WrongFile(t *testing.T) {
	const certificate, key = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n", "-----BEGIN EC PRIVATE KEY-----\nAA==\n-----END EC PRIVATE KEY-----\n"
	for _, tc := range []struct{ suffix, content, want string }{
		{"ca-cert", certificate, ""},
		{"ca-cert", key, "contains a private key"},
		{"https-ca-cert", certificate + key, "contains a private key"},
		{"gossip-key", key, "contains a private key"},
		{"ca-cert", "MDEyMzQ1Njc4OWFiY2RlZg==", "contains no PEM certificate"},
		{"ca-cert", " \n", "is empty"},
		{"gossip-key", "MDEyMzQ1Njc4OWFiY2RlZg==\n", ""},
		{"gossip-key", "MDEyMzQ1", "contains no gossip key"},
		{"gossip-key", certificate, "contains no gossip key"},
	} {
		err := secret{tc.suffix, "FILE"}.check([]byte(tc.content))
		if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%s from %q: %v", tc.suffix, tc.content, err)
		}
	}
}

func TestTerraform_RejectsAPrivateKey(t *testing.T) {
	key := filepath.Join(t.TempDir(), "consul-agent-ca-key.pem")
	if err := os.WriteFile(key, []byte("-----BEGIN EC PRIVATE KEY-----\nAA==\n-----END EC PRIVATE KEY-----\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := parseSetup([]byte(`accounts = ["123456789012"] secrets { ca_file = "` + key + `" }`))
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := writeTerraform(&command.Env{Out: &out}, "-", f); err == nil || !strings.Contains(err.Error(),
		"contains a private key") || out.Len() > 0 {
		t.Errorf("got %v and %s", err, &out)
	}
}
