package awsapi

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
)

// AWS finds what another account has shared only by its ARN.
func TestCloudMap_SharedNamespace(t *testing.T) {
	const (
		own    = "arn:aws:servicediscovery:us-west-2:123456789012:"
		shared = "arn:aws:servicediscovery:us-west-2:210987654321:"
	)
	for prefix, want := range map[string][]string{own: {"srv-1", "ns-1"}, shared: {shared + "service/srv-1", shared + "namespace/ns-1"}} {
		var got []string
		call := func(_ context.Context, _ string, request, response any) error {
			input, _ := request.(map[string]string)
			got = append(got, input["Id"])
			return json.Unmarshal([]byte(`{"Service": {"Name": "stock", "NamespaceId": "ns-1"}, "Namespace": {"Name": "shop"}}`), response)
		}
		service := &ECSService{
			ServiceARN:        "arn:aws:ecs:us-west-2:123456789012:service/prod/stock",
			ServiceRegistries: []ServiceRegistry{{RegistryARN: prefix + "service/srv-1"}},
		}

		var m CloudMap
		if err := m.Read(t.Context(), call, service, ""); err != nil || !slices.Equal(got, want) || m.Namespace("ns-1") == nil {
			t.Errorf("Read() = %v, requests %q and finds %+v, want requests for %q", err, got, m, want)
		}
	}
}

func TestSeconds_OfAPIAndCLI(t *testing.T) {
	const moment = 1700000000.5
	for text, want := range map[string]Seconds{`1700000000.5`: moment, `"2023-11-14T23:13:20.500000+01:00"`: moment, `"today"`: 0} {
		var got TaskSet
		if err := json.Unmarshal([]byte(`{"createdAt": `+text+`}`), &got); err != nil || got.CreatedAt != want {
			t.Errorf("createdAt %s = %v, %v, want %v", text, got.CreatedAt, err, want)
		}
	}
}
