package aclapi_test

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
)

func TestClientFields_Tenancy(t *testing.T) {
	apitest.CheckFields(t, &api.Partition{}, &aclapi.PartitionBody{})
	apitest.CheckFields(t, &api.Namespace{}, &aclapi.NamespaceBody{})
}
