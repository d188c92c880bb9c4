package awsapi

import (
	"cmp"
	"context"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskmeta"
)

const cloudMap = "Route53AutoNaming_v20170314."

// CloudMap has the services and namespaces of Cloud Map that ECS services use.
type CloudMap struct {
	Services   []CloudMapService
	Namespaces []CloudMapNamespace
}

// CloudMapService is a service in the format of the API of Cloud Map.
type CloudMapService struct {
	ID, ARN, Name, NamespaceID string
	DNSConfig                  struct {
		NamespaceID, RoutingPolicy string
		DNSRecords                 []struct{ Type string }
	}
	HealthCheckConfig map[string]any
}

// Namespace returns the ID of its namespace.
func (s *CloudMapService) Namespace() string { return cmp.Or(s.NamespaceID, s.DNSConfig.NamespaceID) }

// CloudMapNamespace is a namespace in the format of the API of Cloud Map.
type CloudMapNamespace struct{ ID, ARN, Name, Type string }

// Service returns the one with an ID or ARN, nil if it is unknown.
func (m *CloudMap) Service(id string) *CloudMapService {
	for i, s := range m.Services {
		if cmp.Or(s.ID, taskmeta.ResourceName(s.ARN)) == taskmeta.ResourceName(id) {
			return &m.Services[i]
		}
	}
	return nil
}

// Namespace returns the one with an ID or ARN, nil if it is unknown.
func (m *CloudMap) Namespace(id string) *CloudMapNamespace {
	for i, n := range m.Namespaces {
		if cmp.Or(n.ID, taskmeta.ResourceName(n.ARN)) == taskmeta.ResourceName(id) {
			return &m.Namespaces[i]
		}
	}
	return nil
}

// Read adds the registries of an ECS service with their namespaces, and its namespace in Service Connect if that is given as an ARN.
// call is for the service servicediscovery.
func (m *CloudMap) Read(ctx context.Context, call Call, s *ECSService, connectNamespace string) error {
	var namespaces []string
	if strings.HasPrefix(connectNamespace, "arn:") {
		namespaces = append(namespaces, connectNamespace)
	}
	for _, registry := range s.ServiceRegistries {
		arn := registry.RegistryARN
		var output struct{ Service *CloudMapService }
		if err := call(ctx, cloudMap+"GetService", cloudMapID(arn, s), &output); err != nil {
			return err
		}
		if found := output.Service; found != nil {
			found.ID = taskmeta.ResourceName(arn)
			m.Services = append(m.Services, *found)
			namespaces = append(namespaces, strings.Replace(arn, "service/"+found.ID, "namespace/"+found.Namespace(), 1))
		}
	}

	for _, arn := range namespaces {
		if m.Namespace(arn) != nil {
			continue
		}
		var output struct{ Namespace *CloudMapNamespace }
		if err := call(ctx, cloudMap+"GetNamespace", cloudMapID(arn, s), &output); err != nil {
			return err
		}
		if found := output.Namespace; found != nil {
			found.ID = taskmeta.ResourceName(arn)
			m.Namespaces = append(m.Namespaces, *found)
		}
	}
	return nil
}

// cloudMapID returns the request for an object of Cloud Map. One that another account has shared is found only by its ARN.
func cloudMapID(arn string, s *ECSService) map[string]string {
	if parts := strings.Split(arn, ":"); len(parts) == 6 && !strings.Contains(s.ServiceARN, ":"+parts[4]+":") {
		return map[string]string{"Id": arn}
	}
	return map[string]string{"Id": taskmeta.ResourceName(arn)}
}
