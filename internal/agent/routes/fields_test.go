package routes_test

import (
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
)

func TestDecode_FieldsOfPublishedClient(t *testing.T) {
	for _, c := range []struct{ sent, into any }{
		{&api.ACLToken{}, &aclapi.TokenWrite{}},
		{&api.ACLPolicy{}, &acl.Policy{}},
		{&api.ACLRole{}, &acl.Role{}},
		{&api.ACLAuthMethod{}, &authmethod.Method{}},
		{&api.ACLBindingRule{}, &authmethod.BindingRule{}},
		{&api.ACLLoginParams{}, &loginapi.LoginRequest{}},
		{&api.ACLTemplatedPolicyVariables{}, &acl.TemplateVariables{}},
	} {
		apitest.CheckFields(t, c.sent, c.into)
	}
}
